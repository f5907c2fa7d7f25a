import JSONRPC
import Supervisor

extension [NodeIsolation] {
  /// The field `isolation` of `cluster.status` and `cluster.join`.
  var json: JSON {
    .array(
      map { member -> JSON in
        let levels = member.executors.sorted { $0.key < $1.key }.map {
          (key: $0.rawValue, value: JSON.string($1.rawValue))
        }
        return [
          "node": .string(member.node.rawValue), "executors": .object(JSONObject(members: levels)),
          "weaker": .array(member.shortfalls(among: self).map(JSON.string)),
        ]
      })
  }

  /// Reads the field `isolation`.
  package init(json: JSON?) {
    self = (json?.arrayValue ?? []).map { member in
      var levels: [ExecutorName: Isolation] = [:]
      for (name, level) in member["executors"]?.objectValue?.members ?? [] {
        levels[ExecutorName(trusted: name)] = level.stringValue.flatMap(Isolation.init)
      }
      return NodeIsolation(node: NodeName(trusted: member["node"]?.stringValue ?? ""), executors: levels)
    }
  }

  /// The warning for a new key that can submit jobs; `nil` if no job can read a node's keys.
  var keyWarning: String? {
    let exposed = filter { !$0.exposing.isEmpty }
    if exposed.isEmpty { return nil }
    let nodes = exposed.map(\.node.rawValue).joined(separator: ", ")
    let executors = Set(exposed.flatMap(\.exposing)).sorted().map(\.rawValue).joined(separator: ", ")
    return "this key can become an admin, because jobs (\(executors)) can read the keys of \(nodes); "
      + "run nodes as a user other than root and without \"confine\": false, or use a sandbox"
  }
}
