/// Tracks why a node can reach none of its seeds or former peers.
struct JoinFailures: Sendable {
  /// How often the reason is logged.
  private static let logInterval = Duration.seconds(60)
  /// The errors from contacting the seeds and former peers; `nil` if there are none to contact or one responded.
  private(set) var reason: String?
  private var nextLogAt: Duration?

  mutating func record(_ reasons: [String], hasFound: Bool) {
    if hasFound { reason = nil }
    // A search that timed out may have no errors to report; keep the previous reason then.
    if !hasFound, !reasons.isEmpty { reason = Array(Set(reasons)).sorted().joined(separator: "; ") }
  }

  /// Whether to log the reason now: true once per interval, starting one interval after the first call.
  mutating func isDue(at now: Duration) -> Bool {
    defer { if nextLogAt.map({ now >= $0 }) ?? true { nextLogAt = now + Self.logInterval } }
    return nextLogAt.map { now >= $0 } ?? false
  }
}
