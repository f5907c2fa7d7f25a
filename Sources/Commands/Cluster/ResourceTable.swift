import JSONRPC
import Supervisor
import Terminal

/// The part of `cluster top` that shows declared resources.
enum ResourceTable {
  /// Empty unless some are in use, or a node has more than CPUs and memory.
  static func text(_ nodes: [NodeLoad]) -> String {
    let detected = [ResourceAmounts.cpus, ResourceAmounts.memory]
    let all = nodes.flatMap { $0.resources.members }
    let named = Set(all.map { $0.key }).subtracting(detected).sorted()
    guard !named.isEmpty || all.contains(where: { ($0.value["used"]?.doubleValue ?? 0) > 0 }) else { return "" }
    let names = detected + named
    let rows = nodes.filter { !$0.resources.isEmpty }.map { node -> [String] in
      var row = [node.node.printable().cut(toWidth: 20)]
      for name in names { row.append(cell(name, of: node)) }
      return row + [node.enforcesMemory ? "enforced" : "only counted"]
    }
    let titles = names.map { $0.uppercased() }
    return "\n" + Table(["NODE"] + titles + ["MEMORY LIMITS"], rightAligned: Set(titles), rows: rows).rendered
  }

  private static func cell(_ name: String, of node: NodeLoad) -> String {
    guard let used = node.resources[name]?["used"], let total = node.resources[name]?["total"] else { return "-" }
    return "\(ResourceAmounts.text(used, of: name))/\(ResourceAmounts.text(total, of: name))"
  }
}
