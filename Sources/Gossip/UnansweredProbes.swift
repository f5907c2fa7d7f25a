/// Tracks members that miss direct probes. If such a member is alive, UDP packets to or from it are being lost.
struct UnansweredProbes: Sendable {
  /// Probes in a row that the member itself did not answer.
  private struct Streak {
    var count = 0
    let since: Duration
    /// The start time of the probed process; a restart resets the count.
    let startedAt: UInt64
  }

  /// The number of consecutive misses that indicates a fault rather than random loss.
  private static let threshold = 3
  private var streaks: [MemberName: Streak] = [:]

  /// Returns since when a member has missed direct probes; `nil` below the threshold or if the member is gone.
  func since(_ member: Member) -> Duration? {
    guard let streak = streaks[member.name], streak.count >= Self.threshold, member.isPresent,
      member.profile.startedAt == streak.startedAt
    else { return nil }
    return streak.since
  }

  /// Records the outcome of a probe.
  /// - Parameters:
  ///   - member: what is known of the target, if anything.
  ///   - isDirect: whether the target responded directly over UDP.
  mutating func note(_ name: MemberName, _ member: Member?, isDirect: Bool, at now: Duration) {
    guard !isDirect, let member else { return forget(name) }
    if streaks[name]?.startedAt != member.profile.startedAt {
      streaks[name] = Streak(since: now, startedAt: member.profile.startedAt)
    }
    streaks[name]!.count += 1
  }

  mutating func forget(_ name: MemberName) { streaks[name] = nil }
}
