import Gossip

/// Decides which absent member a new node replaces. Each new node decides for itself, and replaces at most one.
///
/// Two nodes may choose the same member. The record that names the successor settles it, and the loser chooses again.
package struct Replacement {
  /// A member that is not alive, and the node that its record names as the successor.
  package struct Vacancy {
    let member: Member
    let successor: MemberName?
    /// Whether the new node has the member's labels.
    let isSuitable: Bool

    package init(_ member: Member, successor: MemberName?, isSuitable: Bool) {
      (self.member, self.successor, self.isSuitable) = (member, successor, isSuitable)
    }
  }

  /// For how long a node counts as new, and a member that left as awaiting a successor.
  package static let window = Duration.seconds(600)
  /// Nodes that start within this time of each other belong to one group, so none is meant to replace another. The
  /// times come from two clocks; a wrong one only decides whether a member that left is listed.
  package static let groupMilliseconds: UInt64 = 20_000

  private let me: Member
  /// The members that were not alive when the node joined.
  private let absentAtFirst: [MemberName: Member]
  private let hasPredecessor: Bool
  private var chosen: MemberName?

  /// Returns `nil` if the node has taken the place of the former member with its own name.
  /// - Parameter members: all that the node knows when it has joined.
  package init?(by me: Member, among members: [Member], predecessor: Vacancy?) {
    self.me = me
    absentAtFirst = Dictionary(members.filter { $0.state != .alive }.map { ($0.name, $0) }) { $1 }
    hasPredecessor = predecessor != nil
    if let predecessor, isOpen(predecessor) { return nil }
  }

  /// Whether the node is no longer new.
  package func isOver(at now: Duration) -> Bool { now - me.since > Self.window }

  /// Returns the member whose record must name this node from now on; `nil` if no record needs to change.
  package mutating func choose(among vacancies: [Vacancy]) -> Member? {
    // A record that names a predecessor is not about this node.
    let isPlaced = vacancies.contains { $0.successor == me.name && ($0.member.name == chosen || !hasPredecessor) }
    if isPlaced { return nil }
    let candidates = vacancies.filter { $0.isSuitable && isOpen($0) && isReplaceable($0.member) }.map(\.member)
    let first = candidates.min { (Self.rank($0), $0.since, $0.name) < (Self.rank($1), $1.since, $1.name) }
    chosen = first?.name
    return first
  }

  private static func rank(_ member: Member) -> Int { member.state == .failed ? 0 : member.state == .suspect ? 1 : 2 }

  private func isOpen(_ vacancy: Vacancy) -> Bool {
    vacancy.successor == nil && (vacancy.member.state != .left || me.since - vacancy.member.since <= Self.window)
  }

  /// An autoscaler starts a node before it stops the old one. But nobody plans a failure, so a later one is reported.
  private func isReplaceable(_ member: Member) -> Bool {
    let (own, other) = (me.profile.startedAt, member.profile.startedAt)
    if let first = absentAtFirst[member.name],
      (first.profile.startedAt, first.incarnation) == (other, member.incarnation)
    {
      return true
    }
    return member.state == .left && own > other && own - other >= Self.groupMilliseconds
  }
}
