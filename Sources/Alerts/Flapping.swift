import EventLoop
import Gossip
import Registry

/// Decides how long a problem must be gone before chat and mail are told, so that one which comes and goes stays open.
struct Flapping {
  /// A bad network rarely drops only once.
  private static let roundsForNodes = TestDelays.capped(60)
  /// A problem that opens again within this time must then be gone for as long.
  private static let roundsAfterRelapse = TestDelays.capped(600)

  private var open: Set<Record.Subject> = []
  /// The remaining rounds of the notices that were resolved. They do not pass while the notice is open again.
  private var resolved: [Record.Subject: Int] = [:]

  /// Call it once a round, with the open notices.
  mutating func update(open current: Set<Record.Subject>) {
    for (key, rounds) in resolved where !current.contains(key) { resolved[key] = rounds > 1 ? rounds - 1 : nil }
    for key in open.subtracting(current) { resolved[key] = Self.roundsAfterRelapse }
    open = current
  }

  func quietRounds(of notice: Record.Subject, _ kind: Problem.Kind) -> Int {
    if resolved[notice] != nil { return Self.roundsAfterRelapse }
    return kind == .nodeDown || kind == .nodeAlone ? Self.roundsForNodes : 0
  }
}
