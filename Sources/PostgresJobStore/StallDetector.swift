import EventLoop
import Logging

/// Detects that writes have stalled, and when they resume.
///
/// Writes can stall on another session's lock (VACUUM FULL, a manual migration), a lost standby, a frozen server or a
/// full disk. The store keeps the blocked session: an abandoned one would go on waiting on the server, and replacements
/// would pile up. Callers get an error within seconds. Steps that must not be lost (`PendingStep.isEssential`) keep
/// waiting.
final class StallDetector {
  /// Called when pending steps have had no response for `ConnectionPool.timeout`.
  var onTimeout: () -> Void = {}
  var onRecovery: () -> Void = {}
  var onFullDisk: () -> Void = {}
  /// Returns whether no step is waiting or in flight.
  var isIdle: () -> Bool = { true }

  private let context: StoreContext
  private let pool: ConnectionPool
  /// Why writes are stalled; `nil` if they are not.
  private(set) var stall: String?
  /// Whether the server has reported a full disk during this stall.
  private(set) var isDiskFull = false
  /// The number of stalls so far.
  private(set) var count = 0
  /// Whether `timer` is set to call `checkTimeout`.
  private var isArmed = false
  private var isProbing = false
  private var lastAnswer = ContinuousClock.now
  private var timer: Timer?

  init(_ context: StoreContext, pool: ConnectionPool) {
    self.context = context
    self.pool = pool
  }

  func close() { timer.take()?.close() }

  /// Arms the timeout for a step that is about to be queued.
  func expectAnswer() {
    // Idle time does not count towards the timeout.
    if isIdle() { lastAnswer = .now }
    if !isArmed { checkTimeout(after: ConnectionPool.timeout) }
  }

  private func checkTimeout(after time: Duration) {
    isArmed = true
    timer = timer ?? Timer(on: context.loop)
    timer?.schedule(timeout: time) { [weak self] in self?.checkTimeout() }
  }

  private func checkTimeout() {
    isArmed = false
    guard !isIdle() else { return }
    // Steps may wait behind other requests to a server that responds.
    let waited = max(lastAnswer, pool.writer.connection?.lastProgress ?? lastAnswer).duration(to: .now)
    guard waited >= ConnectionPool.timeout else { return checkTimeout(after: ConnectionPool.timeout - waited) }
    onTimeout()
    if pool.writer.connection != nil { stalled(because: "no response for \(ConnectionPool.timeout)") }
  }

  /// Marks writes as stalled: new nonessential steps fail immediately until the database responds again.
  func stalled(because reason: String) {
    guard stall == nil else { return }
    stall = reason
    count += 1
    context.logger.error("writes to the database are stalled", metadata: ["reason": "\(reason)"])
    // Reuse the probe task if it is still running.
    guard !isProbing else { return }
    isProbing = true
    context.spawnBackground { await self.probe() }
  }

  func noteFullDisk() {
    isDiskFull = stall != nil
    onFullDisk()
  }

  /// Records that the database responded to a transaction, which ends a stall.
  func answered() {
    lastAnswer = .now
    guard stall != nil else { return }
    (stall, isDiskFull) = (nil, false)
    context.logger.notice("writes to the database have resumed")
    onRecovery()
  }

  /// Polls until the locks are released and space is available, so that a stall ends even without other writes.
  private func probe() async {
    defer { isProbing = false }
    while stall != nil, !pool.isClosed, let connection = pool.writer.connection {
      switch await TrialWrite.run(on: connection, session: context.session) {
      case nil where isIdle(): return answered()
      // Pending steps may need more space than the probe, so let their commit end the stall.
      case nil: break
      case let error? where error.isLockTimeout || error.isOutage || error.isShortage || error.isInDoubt: break
      // Any other error shows that the server responds, and points to neither a lock nor a shortage, so end the stall.
      case .some: return answered()
      }
      try? await context.loop.sleep(for: .milliseconds(500))
      if Task.isCancelled { return }
    }
  }
}
