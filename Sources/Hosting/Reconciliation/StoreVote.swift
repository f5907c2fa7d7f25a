import Cluster

/// What a node reports about its store to a peer that compares it with its own.
struct StoreView: Sendable {
  /// The identity of a shared store; empty for an embedded one.
  let identity: String
  /// Whether the caller's process is registered there. A copy of a database has its identity, but no later process.
  let hasCaller: Bool
  let isJoining: Bool
}

extension StoreView: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(identity)
    writer.add(hasCaller)
    writer.add(isJoining)
  }

  init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(identity: try reader.value(), hasCaller: try reader.value(), isJoining: try reader.value())
  }
}

/// Decides whether this node must leave because its peers use another store.
struct StoreVote {
  struct Voter: Sendable {
    let node: NodeName
    let isJoining: Bool
    /// Whether it uses this node's store.
    let agrees: Bool
  }

  /// The members that responded, and this node.
  var voters: [Voter]

  var opponents: [NodeName] { voters.filter { !$0.agrees }.map(\.node).sorted() }

  /// The side with more serving nodes stays, then the larger one, then the one with the first name.
  var isLost: Bool {
    func strength(agreeing: Bool) -> (Int, Int) {
      let side = voters.filter { $0.agrees == agreeing }
      return (side.count { !$0.isJoining }, side.count)
    }
    let (ours, theirs) = (strength(agreeing: true), strength(agreeing: false))
    return ours == theirs ? voters.min { $0.node < $1.node }?.agrees == false : ours < theirs
  }
}
