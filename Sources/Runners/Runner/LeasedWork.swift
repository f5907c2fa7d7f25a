import EventLoop

/// The owner's side of one attempt that a peer or remote worker executes: adds the clock and the store to `LeaseHold`.
package actor LeasedWork {
  private nonisolated let loop: EventLoop
  private let store: any FullJobStore
  private let lifecycle: NodeLifecycle
  private let maxOutputBytes: Int
  package nonisolated let lease: JobLease
  nonisolated let job: JobID
  private let attempt: Int
  /// The job's effective timeout.
  nonisolated let timeoutSeconds: Double
  private let heldSince = ContinuousClock.now
  /// Called once, on the loop, when the lease has ended or is detached.
  private var onEnd: (@Sendable (LeasedWork) -> Void)?
  /// The state machine of the lease; unrelated to a queue being on hold.
  private var hold: LeaseHold
  private var output = UploadedOutput()
  private var copy: UploadCopy?
  private let isResumed: Bool
  /// The number for a piece that comes without one, and whether it allows for those that an earlier owner stored.
  private var nextPiece = (number: 0, coversStore: false)
  /// What the worker has reported, if that has ended the lease.
  private(set) var report: AttemptReport?
  private var stage = Stage.held
  /// Tasks that wait for the lease to end or for the next stage.
  private let changes: Waiters
  /// Signalled when the worker uploads output, and when the job leaves its runner.
  package nonisolated let outputSignal: ChangeSignal
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  /// How far the runner is with the end of the attempt.
  private enum Stage: Comparable {
    case held
    /// The store has queued it for writing, and the job's slot is free.
    case accepted
    /// It will not be written.
    case abandoned
    case recorded
  }

  init(
    _ lease: JobLease, of job: JobID, attempt: Int, timeoutSeconds: Double = 0, timeLeft: Duration? = nil,
    isResumed: Bool = false,
    store: any FullJobStore, maxOutputBytes: Int, copy: UploadCopy? = nil, lifecycle: NodeLifecycle = NodeLifecycle(),
    on loop: EventLoop, onEnd: @escaping @Sendable (LeasedWork) -> Void = { _ in }
  ) {
    (self.timeoutSeconds, self.onEnd) = (timeoutSeconds, onEnd)
    (self.copy, self.isResumed, self.lifecycle) = (copy, isResumed, lifecycle)
    self.lease = lease
    self.store = store
    self.maxOutputBytes = maxOutputBytes
    self.loop = loop
    self.job = job
    self.attempt = attempt
    hold = LeaseHold(lease, at: heldSince, timeLeft: timeLeft, isResumed: isResumed, isShared: store.asShared != nil)
    changes = Waiters(on: loop)
    outputSignal = ChangeSignal(on: loop)
  }

  // MARK: The runner

  /// A timer that is this late shows that this process was paused.
  private static var stallTime: Duration { .seconds(2) }

  /// Lets the lease expire unless it is renewed. Returns once it has ended or is detached.
  func watch() async {
    allowForStall()
    while true {
      if hold.ending == nil, hold.end <= .now { await outlastOutage() }
      hold.elapse(at: .now)
      if hold.ending != nil { return announceEnd() }
      if hold.end <= .now, hold.recorded != .revoked {
        await revoke()
        continue
      }
      await changes.waitUnlessCancelled(while: { hold.ending == nil }, atMost: hold.end - .now)
      allowForStall()
    }
  }

  private func allowForStall() { if hold.end + Self.stallTime < .now { hold.resume(at: .now) } }

  private func announceEnd() {
    guard hold.ending != nil, let onEnd = onEnd.take() else { return }
    onEnd(self)
    changes.resumeAll()
  }

  /// Returns how the attempt has ended, as its owner sees it; `nil` if it is left to the next owner.
  func finalReport(at node: NodeName) -> AttemptReport? {
    guard var final = hold.report(report, timeoutSeconds: timeoutSeconds) else { return nil }
    if final.end == .expired, hold.awaitsContact {
      final.doubt = "its \(lease.role) \(lease.worker) did not report after node \(node) returned or took over"
    } else if final.end == .fenced, isResumed, report?.summary == nil {
      final.summary = final.summary.map { "\($0), which node \(node) resumed after a restart or takeover" }
    }
    if final.duration == nil, !isResumed { final.duration = heldSince.duration(to: .now) }
    return final
  }

  var outcome: LeaseOutcome {
    switch report?.end ?? .expired {
    case .finished, .aborted: .finished
    case .released, .interrupted: .released
    case .fenced, .expired, .detached: .expired
    }
  }

  /// Expires nothing while this node lacks its lease or its database, and grants a full period afterwards. The holder
  /// may have a result that it could not deliver.
  private func outlastOutage() async {
    var isCutOff = lifecycle.lacksLease
    if !isCutOff, store.isRemote { isCutOff = await store.outage() != nil }
    guard let start = isCutOff ? .now : lifecycle.reconnectedAt, start + .seconds(lease.seconds) > hold.end else {
      return
    }
    hold.resume(at: start)
  }

  /// Tries once to keep other nodes from renewing the lease, and pauses after a failure.
  private func revoke() async {
    do throws(JobStoreError) {
      let renewals = try await store.asShared?.revoke(lease, of: job, known: hold.recorded)
      if let renewals { note(renewals) } else { end(.detached) }
    } catch {
      // The store logs its outage.
      await changes.waitUnlessCancelled(while: { hold.ending == nil }, atMost: .seconds(1))
    }
  }

  package func note(_ renewals: RecordedRenewals) { hold.note(renewals, at: .now) }

  package var hasEnded: Bool { hold.ending != nil }
  package var isDetached: Bool { hold.ending == .detached }

  /// Stops the job; a remote worker finds out at its next renewal.
  func stop(_ reason: String) { hold.stop(reason) }

  /// Ends the lease without a report: as `detached`, or as `expired` if its holder is certainly gone.
  package func end(_ ending: AttemptEnd) {
    hold.end(by: ending)
    announceEnd()
  }

  func noteAccepted() {
    stage = .accepted
    changes.resumeAll()
  }

  /// Copies the output that came with the worker's report, once that is recorded.
  func copyReportedOutput() async {
    guard copy != nil, let report else { return }
    if let output = report.output {
      copy?.pass(OutputPiece(number: 0, output: output))
      return
    }
    // A program's standard output is not uploaded if it is all that its result says. A task's result is not output.
    guard copy?.hasPieces == false, case .finished(let outcome) = report.end, outcome.exitStatus != nil,
      case .success(let text) = outcome.result
    else { return }
    if isResumed { try? await countStoredPieces(of: job) }
    if nextPiece.number == 0 { copy?.pass(OutputPiece(number: 0, output: JobOutput(stdout: Array(text.utf8)))) }
  }

  /// Copies the lines that have no line feed yet.
  func finishCopy() { copy?.finish() }

  /// Notes that the runner has finished with this attempt: the end of the lease is on disk, or will not be written.
  func dropped(isRecorded: Bool) {
    stage = isRecorded ? .recorded : .abandoned
    hold.settle()
    finishCopy()
    changes.resumeAll()
    outputSignal.signal()
  }

  // MARK: The worker

  package func renew(_ lease: WorkLease) async -> RenewalState {
    if await store.outage() != nil { hold.postponeTimeout(at: .now) }
    return hold.renew(lease.number, at: .now)
  }

  /// Stores a piece of the job's output.
  /// - Returns: `false` if it would exceed this node's output limit; `nil` if the lease is not in force.
  package func keep(_ piece: OutputPiece, of lease: WorkLease) async throws(SupervisorError) -> Bool? {
    guard hold.lease.number == lease.number, hold.ending == nil else { return nil }
    var piece = piece
    if piece.number == OutputPiece.unnumbered {
      try await mappingStoreErrors(await countStoredPieces(of: lease.job))
      guard hold.ending == nil else { return nil }
      piece.number = nextPiece.number
    }
    notePiece(piece.number)
    // The setting is per stream, and there are two: stdout and stderr.
    let replacement = output.replacement(for: piece, limit: 2 * maxOutputBytes)
    try await mappingStoreErrors(await store.keep(replacement ?? [piece], of: lease.job, attempt: attempt))
    outputSignal.signal()
    // The job may have been offered to its next owner without this piece.
    if isDetached, store.asEmbedded != nil { return nil }
    copy?.pass(piece)
    if stage >= .abandoned { finishCopy() }
    return replacement == nil
  }

  private func notePiece(_ number: Int) {
    // The last two numbers are for what follows dropped bytes.
    if number < OutputPiece.tailNumber - 1 { nextPiece.number = max(nextPiece.number, number + 1) }
  }

  private func countStoredPieces(of id: JobID) async throws(JobStoreError) {
    guard !nextPiece.coversStore else { return }
    if case .pieces(let stored) = try await store.storedOutput(of: store.record(id), attempt: attempt) {
      for outline in stored { notePiece(outline.piece.number) }
    }
    nextPiece.coversStore = true
  }

  /// Ends the lease with its worker's report, which the runner then records.
  /// - Returns: whether it was this call that ended it.
  @discardableResult
  package func close(_ lease: WorkLease, with report: AttemptReport) -> Bool {
    let isFirst = hold.close(lease.number, by: report.end, at: .now)
    if isFirst { self.report = report }
    announceEnd()
    return isFirst
  }

  /// Waits until the job's slot is free. Call it only once the lease has ended.
  package func waitUntilAccepted() async { await changes.waitUnlessCancelled(while: { stage == .held }) }

  /// Likewise until the end is on disk, or will not be written.
  package func waitUntilSettled() async { await changes.waitUnlessCancelled(while: { stage <= .accepted }) }

  /// Whether the end of the attempt is on disk.
  package var isRecorded: Bool { stage == .recorded }
}
