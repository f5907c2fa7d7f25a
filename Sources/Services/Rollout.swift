/// The rules of a rolling change. There is no coordinator: each node applies them to the copies of all live nodes, and
/// acts only on its own.
struct Rollout {
  enum Step: Equatable {
    case wait
    case replace(replica: Int)
    case halt(RolloutHalt)
    /// The copy that halted the change has recovered.
    case resume
    /// All copies have the target revision and work.
    case settle
  }

  let target: Int
  /// The revision to fall back on; `nil` once the target is settled.
  var previous: Int?
  var halt: RolloutHalt?
  var healthyAfterSeconds = 0.0
  /// How long the first new copy must work, since a bad version often crashes only after its start.
  var trialSeconds = 0.0

  /// How long a new copy that has already failed must be healthy to count as working.
  private static let probationSeconds = 10.0

  /// - Parameter isComplete: whether all live nodes have reported their copies.
  func step(at node: NodeName, copies: [CopyReport], isComplete: Bool) -> Step {
    // A copy whose node is still preparing code serves nobody, so it is replaced out of turn and holds nothing up.
    let unprepared = copies.filter { $0.state == .preparing }
    if halt == nil, let own = unprepared.first(where: { $0.node == node && $0.revisionID != target }) {
      return .replace(replica: own.replica)
    }
    let copies = copies.filter { $0.state != .preparing }.sorted(by: CopyReport.isOrdered)
    let replaced = copies.filter { $0.revisionID == target }
    if let halt {
      let culprit = replaced.first { $0.node == halt.node && $0.replica == halt.replica }
      return halt.node == node && culprit.map(works) == true ? .resume : .wait
    }
    let unproven = replaced.filter { !works($0) }
    if previous != nil, let bad = unproven.first(where: { $0.node == node && ($0.isFailing || $0.failures > 0) }) {
      return .halt(RolloutHalt(at: bad))
    }
    let isOnTrial = !replaced.isEmpty && replaced.allSatisfy { $0.healthySeconds < trialSeconds }
    guard unproven.isEmpty, !isOnTrial, isComplete else { return .wait }
    guard let next = copies.filter({ $0.revisionID != target }).min(by: { rank($0) < rank($1) }) else {
      return previous != nil && copies.first?.node == node ? .settle : .wait
    }
    return next.node == node ? .replace(replica: next.replica) : .wait
  }

  private func works(_ copy: CopyReport) -> Bool {
    let needed = max(healthyAfterSeconds, copy.failures > 0 ? Self.probationSeconds : 0)
    return copy.isUp && !copy.isFailing && copy.healthySeconds >= needed
  }

  /// Broken copies go first, so that a mistake costs no working one. Those of an abandoned change precede the others.
  private func rank(_ copy: CopyReport) -> Int {
    let isBroken = !copy.isUp || copy.isFailing
    if copy.revisionID == previous { return isBroken ? 1 : 3 }
    return isBroken ? 0 : 2
  }
}
