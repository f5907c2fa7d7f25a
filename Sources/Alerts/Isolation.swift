import EventLoop
import Gossip
import Registry

/// Tells a fault of the network from its consequences, so that chat and mail get one message about it.
///
/// A node that has lost several peers and has none left is more likely cut off than the last survivor. It reports itself,
/// which is true either way.
struct Isolation {
  /// What a node finds because it is cut off.
  static let consequences: Set<Problem.Kind> = [
    .databaseUnavailable, .noMajority, .queueUnserved, .runLost, .runnerUnavailable, .scheduleFailing, .serviceUnplaced,
    .webhookFailing,
  ]
  /// A node that stays alone may be the last survivor, whose problems matter.
  private static let roundsToSurvive = 300
  /// A node that has returned needs time to find all its peers, and to drop its problems.
  private static let roundsToSettle = TestDelays.capped(15)

  private let node: MemberName
  private var standings: [MemberName: AlertDuty.Standing] = [:]
  private var cutOff: Set<MemberName> = []
  private var roundsAlone = 0
  /// The remaining rounds of the members that were down, and of this node if it was alone.
  private var unsettled: [MemberName: Int] = [:]
  private var lost: [MemberName] = []
  private var hasPeers = false

  init(node: MemberName) { self.node = node }

  /// Call it once a round.
  mutating func update(standings: [MemberName: AlertDuty.Standing], cutOff: Set<MemberName>) {
    (self.standings, self.cutOff) = (standings, cutOff)
    lost = standings.filter { $0.key != node && ($0.value == .down || $0.value == .silent) }.keys.sorted()
    hasPeers = standings.contains { $0.key != node && $0.value.responds }
    roundsAlone = !hasPeers && lost.count > 1 && standings.values.contains(.down) ? roundsAlone + 1 : 0
    unsettled = unsettled.compactMapValues { $0 > 1 ? $0 - 1 : nil }
    for name in lost where standings[name] == .down { unsettled[name] = Self.roundsToSettle }
    if roundsAlone > 0 { unsettled[node] = Self.roundsToSettle }
  }

  /// Takes the place of the problems about this node's peers.
  var problem: Problem? {
    guard roundsAlone > 0 else { return nil }
    return Problem(
      .nodeAlone, subject: node.rawValue,
      cause: "it reaches none of its \(lost.count) peers: \(lost.map(\.rawValue).joined(separator: ", "))",
      remedy: "repair its network or, if they are down, start them")
  }

  /// Whether a problem is not announced for now.
  /// - Parameter isReportedDown: whether the receiver has an open alert that this node is down.
  func holdsBack(_ open: OpenProblem, isReportedDown: Bool) -> Bool {
    let subject = MemberName(open.problem.subject)
    switch open.problem.kind {
    case .nodeDown:
      if standings[subject] != .down || unsettled[node] != nil { return true }
      // The larger side is running, and reports this one.
      return cutOff.contains(subject) && cutOff.count > standings.values.count(where: \.responds)
    case .nodeAlone:
      // The loss of the only peer is reported as that.
      if subject != node || hasPeers || lost.count == 1 { return true }
      if lost.isEmpty { return false }
      // A running peer's alert arrives through the database.
      return cutOff.isEmpty ? roundsAlone <= Self.roundsToSettle : isReportedDown || roundsAlone <= 45
    default:
      return Self.consequences.contains(open.problem.kind) && roundsAlone < Self.roundsToSurvive
        && open.reporters.allSatisfy { unsettled[$0.member] != nil }
    }
  }
}
