/// Cumulative counts of failure detection outcomes, for metrics.
public struct Verdicts: Hashable, Sendable {
  /// Members that were suspected of having failed.
  public private(set) var suspicions = 0
  /// Suspects that turned out to be alive.
  public private(set) var falseAlarms = 0
  /// Members that failed.
  public private(set) var failures = 0
  /// How many times this member refuted a report that it was suspected or had failed.
  public private(set) var refutations = 0

  /// Creates counters that are all zero.
  public init() {}

  /// - Parameter known: the member's previous state. Nothing is counted for a member that was unknown.
  mutating func count(_ member: Member, from known: Member?) {
    guard let before = known?.state, member.state != before else { return }
    switch member.state {
    case .suspect: suspicions += 1
    case .failed: failures += 1
    case .alive where before == .suspect: falseAlarms += 1
    case .alive, .left: break
    }
  }

  mutating func refuted() { refutations += 1 }
}
