import Cluster
import Gossip

/// How a node isolates the jobs of each executor that its runners may use.
package struct NodeIsolation: Sendable {
  package let node: NodeName
  package let executors: [ExecutorName: Isolation]

  package init(node: NodeName, executors: [ExecutorName: Isolation]) { (self.node, self.executors) = (node, executors) }

  package var confinesJobs: Bool { executors.values.contains { $0 == .confined || $0 == .confinedRoot } }

  /// The executors whose jobs can read the node's keys.
  package var exposing: [ExecutorName] { executors.filter { $0.value < .confined }.keys.sorted() }

  /// The unconfined executors of a node that isolates its jobs by default, which shows in the built-in ones.
  package var exempt: [ExecutorName] {
    let unconfined = executors.filter { $0.value == .unconfined }.keys
    return Executors.builtIn.allSatisfy { unconfined.contains($0.name) } ? [] : Array(unconfined)
  }

  /// Describes each executor that one of `members` isolates better. A member without it counts with its weakest one.
  package func shortfalls(among members: [NodeIsolation]) -> [String] {
    executors.sorted { $0.key < $1.key }.compactMap { name, own in
      let levels = members.map { (node: $0.node, level: $0.executors[name] ?? $0.executors.values.min() ?? own) }
      guard let best = levels.max(by: { $0.level < $1.level }), own < best.level else { return nil }
      return "\(node) isolates \(name) jobs less than \(best.node) (\(own.rawValue) instead of \(best.level.rawValue))"
    }
  }
}

extension NodeIsolation: WireValue {
  package func encode(into writer: inout WireWriter) {
    let sorted = executors.sorted { $0.key < $1.key }
    writer.add(node)
    writer.add(sorted.map(\.key))
    writer.add(sorted.map(\.value.rawValue))
  }

  /// Leaves out the levels that only a newer version knows.
  package init(from reader: inout WireReader) throws(MalformedWire) {
    node = try reader.value()
    let (names, levels): ([ExecutorName], [String]) = (try reader.value(), try reader.value())
    executors = Dictionary(zip(names, levels)) { $1 }.compactMapValues(Isolation.init)
  }
}
