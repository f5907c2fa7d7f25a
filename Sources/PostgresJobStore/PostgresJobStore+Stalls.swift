import EventLoop
import JobStoreSupport
import Logging
import Supervisor

// Writes can stall on another session's lock (VACUUM FULL, a manual migration), a lost standby, a frozen server or a
// full disk. The store keeps the blocked session: an abandoned one would go on waiting on the server, and replacements
// would pile up. Callers get an error within seconds, while essential steps keep waiting.

extension PostgresJobStore {
  /// For how long a caller waits for the database.
  static let patience = Duration.seconds(4)

  /// Arms the timeout for a step that is about to be queued.
  func expectAnswer() {
    // Idle time does not count towards the timeout.
    if steps.isEmpty { lastAnswer = .now }
    guard !isExpecting else { return }
    isExpecting = true
    checkPatience(after: Self.patience)
  }

  private func checkPatience(after time: Duration) {
    let clock = patienceClock ?? Timer(on: loop)
    patienceClock = clock
    clock.schedule(after: time) { [weak self] in self?.assumeIsolated { $0.checkPatience() } }
  }

  private func checkPatience() {
    isExpecting = false
    guard !steps.isEmpty else { return }
    let waited = lastAnswer.duration(to: .now)
    guard waited >= Self.patience else {
      isExpecting = true
      return checkPatience(after: Self.patience - waited)
    }
    tellImpatient()
    if writerLine.connection != nil { stalled(because: "it has not answered for \(Self.patience)") }
  }

  /// Fails all nonessential steps after a timeout. The outcome of those already sent is unknown.
  private func tellImpatient() {
    let reason = "the database has not answered for \(Self.patience)"
    for step in steps.inFlight + steps.waiting.filter(\.isInDoubt) where !step.isEssential {
      step.refuse(.unavailable("\(reason): the outcome is unknown; the call may be repeated with the same id"))
    }
    steps.refuse(.unavailable(reason), unless: \.isEssential)
    progress.resumeAll()
  }

  /// Marks writes as stalled: new nonessential steps fail immediately until the database responds again.
  func stalled(because reason: String) {
    guard stall == nil else { return }
    stall = reason
    statistics.stalls += 1
    logger.error("writes to the database wait", metadata: ["reason": "\(reason)"])
    // Reuse the probe task if it is still running.
    if probing == nil { probing = Task(executorPreference: loop) { await self.probe() } }
  }

  /// Records that the database responded to a transaction, which ends a stall.
  func answered() {
    lastAnswer = .now
    guard stall != nil else { return }
    stall = nil
    logger.notice("writes to the database go on")
    observer?(.recovered)
  }

  /// Inserts a dummy job, which `probe` rolls back. It is larger than the free space in most pages.
  private static let trial = """
    INSERT INTO hero_jobs (id, seq, runner, executor, caller_id, context_id, payload, timeout, status, attempt,
      created_at, updated_at, step)
    SELECT '/trial/' || $1, 0, '', '', '', '', string_agg(sha256(convert_to(g::text, 'UTF8')), ''), 0, 0, 0, now(), now(), 0
    FROM generate_series(1, 50) AS g
    """

  /// Polls until the locks are released and space is available, so that a stall ends even without other writes.
  private func probe() async {
    defer { probing = nil }
    while stall != nil, !isClosed, let connection = writerLine.connection {
      let probe = Statement(sql: "LOCK TABLE hero_nodes, hero_runners, hero_jobs IN ROW EXCLUSIVE MODE")
      let trial = Statement(sql: Self.trial, parameters: [.text("\(session)")])
      switch await connection.run([.begin, probe, trial, .rollback], within: nil) {
      case .success where steps.isEmpty: return answered()
      // Pending steps may need more space than the probe, so let their commit end the stall.
      case .success: break
      case .failure(let error) where error.isLockedOut || error.isOutage || error.isShortage: break
      // The database does not support such locks.
      case .failure: return answered()
      }
      try? await loop.sleep(for: .milliseconds(500))
      if Task.isCancelled { return }
    }
  }
}
