import Gossip

/// A change to a schedule's record of its latest firing.
///
/// While a runner moves, its former owner may still be firing. Each step therefore applies only to the record from
/// which it was decided, and a late step never takes the record back to an earlier firing.
enum FiringStep: Sendable {
  /// Announces a firing, or records it as missed, if the record is still at `before`.
  case begin(Firing, after: Firing?)
  /// Marks an announced firing as done.
  case complete(Firing)
  /// Removes a firing from those that are owed, by whichever node.
  case settle(time: Int64)
  /// Lists a firing as owed by a node.
  case leave(time: Int64, to: MemberName)

  /// - Parameter known: the current record and the node that wrote it.
  /// - Returns: the record that `node` writes; `nil` if the step is out of date.
  func applied(to known: (firing: Firing, author: MemberName)?, at node: MemberName) -> Firing? {
    switch self {
    case .begin(let firing, let before):
      guard known?.firing.time == before?.time, known?.firing.jobTime == before?.jobTime else { return nil }
      return firing.following(known, at: node)
    case .complete(let firing):
      // Without a record, the schedule was deleted.
      guard let known else { return nil }
      guard known.firing.time == firing.time else {
        return Self.settle(time: firing.time).applied(to: known, at: node)
      }
      // If two nodes complete a firing and only one creates its job, the overlap policy must know of that job.
      guard !known.firing.isDone || firing.jobTime > known.firing.jobTime else { return nil }
      return firing.following(known, at: node)
    case .leave(let time, let debtor): return known?.firing.owing(time, by: debtor)
    case .settle(let time):
      guard var firing = known?.firing, firing.owed.contains(where: { $0.time == time }) else { return nil }
      firing.owed.removeAll { $0.time == time }
      return firing
    }
  }
}
