import Cluster
import Gossip
import JSONRPC
import Supervisor

extension SupervisorAPI {
  /// The `name` of the applied file that owns a definition.
  func owner(_ kind: DefinitionKind, _ name: String) async -> JSON? {
    guard let record = await records?.record(kind.ownerRecord, name), !record.isRemoved else { return .none }
    return .string(String(decoding: record.body, as: UTF8.self))
  }

  /// Adds `owner` to each of these definitions that has one.
  func addingOwners(_ kind: DefinitionKind, to definitions: [JSON]) async -> [JSON] {
    var described = definitions
    for (index, definition) in definitions.enumerated() {
      guard let name = definition["name"]?.stringValue, let file = await owner(kind, name),
        var object = definition.objectValue
      else { continue }
      object["owner"] = file
      described[index] = .object(object)
    }
    return described
  }
}
