import Gossip

/// Plans the fewest moves that spread queues as evenly as their constraints allow.
///
/// This is a minimum-cost flow. The cost is first the sum of the squared queue counts, and then the number of moves.
/// Each step shifts one queue's worth of load along the cheapest chain of nodes, since a queue that cannot go to the
/// emptiest node may still take the place of one that can.
package struct QueueSpread {
  struct Queue {
    let name: QueueName
    let owner: MemberName
    /// The nodes that may own it; not empty.
    let allowed: [MemberName]
  }

  package struct Move: Hashable, Sendable {
    package let queue: QueueName
    package let from: NodeName
    package let to: NodeName
  }

  /// Queues that allow the same nodes, and so are interchangeable. Nodes are indices into `nodes`.
  private struct Group {
    let queues: [Queue]
    let allowed: [Int]
    /// How many of the queues each node has now, and in the plan.
    var present, planned: [Int]
  }

  private let nodes: [MemberName]
  private var groups: [Group] = []
  private var loads: [Int]

  /// - Parameter nodes: includes every owner and every allowed node.
  init(_ queues: [Queue], among nodes: [MemberName]) {
    self.nodes = nodes
    let zeros = nodes.map { _ in 0 }
    loads = zeros
    let indices = Dictionary(uniqueKeysWithValues: zip(nodes, 0...))
    let grouped = Dictionary(grouping: queues, by: \.allowed).sorted { $0.key.lexicographicallyPrecedes($1.key) }
    for (allowed, queues) in grouped {
      var group = Group(queues: queues, allowed: allowed.map { indices[$0]! }, present: zeros, planned: zeros)
      for queue in queues {
        let owner = indices[queue.owner]!
        let place = group.allowed.contains(owner) ? owner : group.allowed[0]
        group.present[owner] += 1
        group.planned[place] += 1
        loads[place] += 1
      }
      groups.append(group)
    }
  }

  /// Whether `moves` is empty, at the cost of one step.
  package var isBalanced: Bool {
    var plan = self
    return groups.allSatisfy { $0.present == $0.planned } && !plan.improve()
  }

  /// The moves, sorted by queue.
  package var moves: [Move] {
    var plan = self
    while plan.improve() {}
    var moves: [Move] = []
    for group in plan.groups {
      let surplus = zip(nodes, zip(group.present, group.planned).map { $0 - $1 })
      let owned = Dictionary(grouping: group.queues.sorted { $0.name < $1.name }, by: \.owner)
      let leaving = surplus.flatMap { node, count in owned[node, default: []].suffix(max(0, count)) }
      let places = surplus.flatMap { node, count in repeatElement(node, count: max(0, -count)) }
      moves += zip(leaving, places).map { Move(queue: $0.name, from: $0.owner.nodeName, to: $1.nodeName) }
    }
    return moves.sorted { $0.queue < $1.queue }
  }

  /// Applies the chain of moves that lowers the cost most (Bellman-Ford). Returns `false` if none lowers it.
  private mutating func improve() -> Bool {
    // A chain has fewer moves than there are nodes, so any gain in evenness outweighs them.
    let weight = nodes.count
    var costs = loads.map { (1 - $0) * weight }
    var steps = [(group: Int, from: Int)?](repeating: nil, count: nodes.count)
    var hasChanged = true
    while exchange(&hasChanged, with: false) {
      for (index, group) in groups.enumerated() {
        // Taking away a queue that the plan has brought to a node saves its move.
        let exits = group.allowed.filter { group.planned[$0] > 0 }.map { node in
          (node: node, cost: costs[node] - (group.planned[node] > group.present[node] ? 1 : 0))
        }
        let exit = exits.min { $0.cost < $1.cost }!
        for node in group.allowed {
          let cost = exit.cost + (group.planned[node] < group.present[node] ? 0 : 1)
          if cost < costs[node] { (costs[node], steps[node], hasChanged) = (cost, (index, exit.node), true) }
        }
      }
    }
    let totals = zip(costs, loads).map { $0 + $1 * weight }
    guard var node = totals.indices.min(by: { totals[$0] < totals[$1] }), totals[node] < 0 else { return false }
    loads[node] += 1
    while let step = steps[node] {
      groups[step.group].planned[node] += 1
      groups[step.group].planned[step.from] -= 1
      node = step.from
    }
    loads[node] -= 1
    return true
  }
}
