/// The winning version of each replicated fact of one type, such as claims or records.
///
/// Members that have merged the same facts, in any order, have the same contents and the same digest.
struct FactMap<Fact: GossipItem>: Sendable {
  private(set) var winners: [Fact.Subject: Fact] = [:]
  /// An order-independent hash of the facts' encodings; 0 if there are none.
  private(set) var digest: UInt64 = 0
  private let overrides: @Sendable (Fact, Fact) -> Bool

  /// - Parameter overrides: the merge rule: whether the first fact wins. It must be a strict total order.
  init(overrides: @escaping @Sendable (Fact, Fact) -> Bool) { self.overrides = overrides }

  subscript(subject: Fact.Subject) -> Fact? { winners[subject] }

  /// All facts, sorted by subject.
  var all: [Fact] { winners.values.sorted { $0.subject < $1.subject } }

  /// - Returns: whether the fact was new or overrode the stored one.
  mutating func merge(_ fact: Fact) -> Bool {
    if let known = winners[fact.subject] {
      guard overrides(fact, known) else { return false }
      digest &-= Self.hash(known)
    }
    winners[fact.subject] = fact
    digest &+= Self.hash(fact)
    return true
  }

  /// Drops a fact without leaving a tombstone.
  mutating func remove(_ subject: Fact.Subject) {
    if let fact = winners.removeValue(forKey: subject) { digest &-= Self.hash(fact) }
  }

  private static func hash(_ fact: Fact) -> UInt64 {
    var writer = ByteWriter()
    fact.encode(into: &writer)
    var hash = StableHash()
    hash.add(writer.bytes)
    return hash.value
  }
}
