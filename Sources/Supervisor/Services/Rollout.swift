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

  /// How long a new copy that has already exited must run to count as working.
  private static let probationSeconds = 10.0

  /// - Parameter isComplete: whether all live nodes have reported their copies.
  func step(at node: NodeName, copies: [CopyReport], isComplete: Bool) -> Step {
    let copies = copies.sorted(by: CopyReport.isOrdered)
    let replaced = copies.filter { $0.revisionID == target }
    if let halt {
      let culprit = replaced.first { $0.node == halt.node && $0.replica == halt.replica }
      return halt.node == node && culprit.map(Self.works) == true ? .resume : .wait
    }
    let unproven = replaced.filter { !Self.works($0) }
    if previous != nil, let bad = unproven.first(where: { $0.node == node && ($0.isFailing || $0.restarts >= 3) }) {
      return .halt(RolloutHalt(at: bad))
    }
    guard unproven.isEmpty, isComplete else { return .wait }
    guard let next = copies.filter({ $0.revisionID != target }).min(by: { rank($0) < rank($1) }) else {
      return previous != nil && copies.first?.node == node ? .settle : .wait
    }
    return next.node == node ? .replace(replica: next.replica) : .wait
  }

  private static func works(_ copy: CopyReport) -> Bool {
    copy.state == .healthy && (copy.restarts == 0 || (copy.uptimeSeconds ?? 0) >= probationSeconds)
  }

  /// The copies of an abandoned change go first, the bad one before all, so that a second mistake costs no second copy.
  private func rank(_ copy: CopyReport) -> Int {
    if copy.revisionID == previous { return 2 }
    return Self.works(copy) ? 1 : 0
  }
}
