import JSONRPC
import Supervisor

extension APICall {
  /// Names the nodes whose part an object lacks in its member `unreachable`, and in the response's header. The header
  /// alone would not do: a batch shares it, and a WebSocket has none.
  func marking(_ result: JSON, lacking nodes: some Collection<NodeName>) -> JSON {
    guard !nodes.isEmpty, case .object(var object) = result else { return result }
    add(unreachable: Array(nodes))
    object["unreachable"] = .nodeNames(nodes)
    return .object(object)
  }
}

extension JSON {
  static func nodeNames(_ nodes: some Collection<NodeName>) -> JSON {
    .array(Set(nodes).sorted().map { .string($0.rawValue) })
  }
}
