/// A move of `cluster rebalance --services`.
package struct ServiceMove: Equatable, Sendable {
  package let service: ServiceName
  package let from, to: NodeName
}

/// Evens out the number of `one` services on the nodes.
struct ServiceSpread {
  /// The node of each service, whether or not it can move.
  let hosts: [ServiceName: NodeName]
  /// For each service that can move, the other nodes that could run it.
  let targets: [ServiceName: [NodeName]]

  /// Each moves a service from a fullest node to an emptiest one, and no service moves twice.
  var moves: [ServiceMove] {
    var load = hosts.values.reduce(into: [NodeName: Int]()) { $0[$1, default: 0] += 1 }
    var movable = Dictionary(grouping: hosts.keys.filter { targets[$0] != nil }.sorted(by: >)) { hosts[$0]! }
    func rank(_ node: NodeName) -> (Int, NodeName) { (load[node] ?? 0, node) }
    var moves: [ServiceMove] = []
    while let from = movable.keys.max(by: { rank($0) < rank($1) }) {
      guard let service = movable[from]?.popLast() else {
        movable[from] = nil
        continue
      }
      guard let to = targets[service]?.min(by: { rank($0) < rank($1) }), rank(from).0 - rank(to).0 > 1 else { continue }
      load[from, default: 0] -= 1
      load[to, default: 0] += 1
      moves.append(ServiceMove(service: service, from: from, to: to))
    }
    return moves
  }
}
