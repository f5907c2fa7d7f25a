import ExactText
import Gossip

/// Decides, survey by survey, when one node announces that a problem has opened or is resolved.
///
/// Nodes keep their problems only in memory, so a missing report proves little. Each open problem therefore has a
/// witness, a node that would know of it, and is resolved only once that node has kept responding without it.
/// Members take turns as in `AlertDuty`.
struct ProblemDuty {
  enum Step: Hashable {
    case open, resolve
    /// Takes over the message of a node that is gone.
    case adopt
    /// Chooses another witness, because only other nodes report the problem now.
    case follow
  }

  struct Stored {
    let witness: MemberName
    /// The node that has to send a message; `nil` if none is pending.
    let sender: MemberName?
    /// Whether the problem is the witness's own absence.
    var endsWithReturn = false
    /// Whether the witness finds it only from the outcomes of later jobs, which may be rare.
    var needsJobs = false
  }

  enum Standing: Equatable {
    /// `run` changes with each restart.
    case responding(run: UInt64)
    /// A live member that did not respond.
    case silent
    /// Failed or stopped.
    case down
    /// Forgotten or replaced.
    case removed

    var isPresent: Bool { self != .down && self != .removed }
  }

  /// A problem that returns within this many rounds has not ended.
  private static let roundsToResolve = 10
  /// A node needs time to find its problems again.
  private static let roundsAfterRestart = 30
  /// After a restart of the whole cluster, members may be unknown until they return.
  private static let roundsForUnknown = 3600
  /// As long as the evidence that a restart has erased would have lasted.
  private static let roundsForJobs = 3600

  private let node: MemberName
  /// The witness's standing when it last reported each problem.
  private var confirmed: [ExactText: Standing] = [:]
  private var waiting: [ExactText: (step: Step, standing: Standing?, since: Int)] = [:]

  init(node: MemberName) { self.node = node }

  /// Returns the steps that are due. A step is repeated until it shows in `stored`.
  /// - Parameter current: the possible witnesses of each reported problem, by record name.
  mutating func steps(
    in round: Int, current: [ExactText: [MemberName]], stored: [ExactText: Stored], members: [MemberName: Standing]
  ) -> [ExactText: Step] {
    let turn = members.count(where: { $0.key < node && $0.value.isPresent }) * AlertDuty.roundsPerRank
    let before = waiting
    var due: [ExactText: Step] = [:]
    waiting = [:]
    confirmed = confirmed.filter { stored[$0.key] != nil || current[$0.key] != nil }
    for name in Set(current.keys).union(stored.keys) {
      guard let witness = stored[name]?.witness ?? current[name]?.first else { continue }
      let standing = members[witness]
      if current[name]?.contains(witness) == true { confirmed[name] = standing }
      guard let (step, delay) = next(name, current[name], stored[name], members) else { continue }
      var since = round
      if let known = before[name], known.step == step, step != .resolve || known.standing == standing {
        since = known.since
      }
      waiting[name] = (step, standing, since)
      if round - since >= turn + delay { due[name] = step }
    }
    return due
  }

  private func next(_ name: ExactText, _ witnesses: [MemberName]?, _ known: Stored?, _ members: [MemberName: Standing])
    -> (Step, Int)?
  {
    guard let known else { return (.open, 0) }
    // A pending message goes first, so that the receiver gets them in order.
    if let sender = known.sender {
      // See `AlertDuty.Stored.isDoubtful`.
      let isDoubtful = known.endsWithReturn && members[known.witness]?.isPresent == true
      return members[sender]?.isPresent == true ? nil : (.adopt, isDoubtful ? DoubtfulAbsences.roundsToHeal : 0)
    }
    if let witnesses { return witnesses.contains(known.witness) ? nil : (.follow, Self.roundsToResolve) }
    if members.values.contains(.silent) { return nil }
    guard let standing = members[known.witness] else { return (.resolve, Self.roundsForUnknown) }
    if standing == .down { return nil }
    let isCertain = standing == .removed || standing == confirmed[name] || known.endsWithReturn
    if isCertain { return (.resolve, Self.roundsToResolve) }
    return (.resolve, known.needsJobs ? Self.roundsForJobs : Self.roundsAfterRestart)
  }
}
