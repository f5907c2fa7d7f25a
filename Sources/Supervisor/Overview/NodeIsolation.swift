import Cluster
import Distributed
import Gossip

/// How a node isolates the jobs of each executor that its runners may use.
package struct NodeIsolation: Sendable {
  package let node: NodeName
  package let executors: [ExecutorName: Isolation]

  package init(node: NodeName, executors: [ExecutorName: Isolation]) { (self.node, self.executors) = (node, executors) }

  package var confinesJobs: Bool { executors.values.contains { $0 == .confined || $0 == .confinedRoot } }

  /// The executors whose jobs can read the node's keys.
  package var exposing: [ExecutorName] { executors.filter { $0.value < .confined }.keys.sorted() }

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

extension RunnerRegistry {
  /// Returns the isolation of the members that report it in time, sorted by name.
  package func isolations() async -> [NodeIsolation] {
    let nodes = view.ownership.present(with: .isolationReports)
    let answers = await router.askAll(nodes, within: .seconds(1)) { try await $0.jobIsolation() }
    return answers.values.sorted { $0.node < $1.node }
  }
}
