/// Decides when to ping a silent peer and when to declare its link lost. The time comes in as an argument.
struct LinkLiveness: Sendable {
  enum Verdict: Hashable, Sendable {
    case fine
    /// Send it a ping.
    case ping
    case lost(String)
  }

  private let limits: LinkLimits
  private var lastReceived: Duration
  /// When the unanswered ping was sent; anything received clears it.
  private var pingedAt: Duration?
  /// The total bytes that the socket has accepted, and when that last grew; `nil` while nothing is queued.
  private var writeProgress: (bytes: Int, since: Duration)?

  init(_ limits: LinkLimits, at now: Duration) {
    self.limits = limits
    lastReceived = now
  }

  mutating func received(at now: Duration) {
    lastReceived = now
    pingedAt = nil
  }

  /// Records write progress: `total` bytes were written so far, of which `waiting` are still queued.
  mutating func wrote(_ total: Int, waiting: Int, at now: @autoclosure () -> Duration) {
    if waiting == 0 {
      writeProgress = nil
    } else if writeProgress?.bytes != total - waiting {
      writeProgress = (total - waiting, now())
    }
  }

  /// Returns when `check` is next due.
  /// - Parameter isAwaited: whether the peer owes an answer.
  func nextDeadline(isAwaited: Bool) -> Duration {
    let silenceDeadline =
      pingedAt.map { $0 + limits.pingTimeout } ?? lastReceived
      + (isAwaited ? limits.pingTimeout : limits.keepaliveInterval)
    return min(silenceDeadline, writeProgress.map { $0.since + limits.stallTimeout } ?? silenceDeadline)
  }

  mutating func check(at now: Duration, isAwaited: Bool) -> Verdict {
    if let writeProgress, now - writeProgress.since >= limits.stallTimeout { return .lost("the peer stopped reading") }
    if let pingedAt {
      return now - pingedAt >= limits.pingTimeout
        ? .lost("no answer to a ping for \(limits.pingTimeout.components.seconds) s") : .fine
    }
    guard now - lastReceived >= (isAwaited ? limits.pingTimeout : limits.keepaliveInterval) else { return .fine }
    pingedAt = now
    return .ping
  }

  /// Restarts the timeouts after this process was paused, since data that arrived meanwhile is still unread.
  mutating func restart(at now: Duration) {
    received(at: now)
    writeProgress?.since = now
  }
}
