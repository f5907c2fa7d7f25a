import JSONRPC
import JobModel

/// Sends a `one` service to another node than its runner's owner. The record is JSON, and may have further members.
package struct PlacementOverride: Hashable, Sendable {
  package let serviceID: Int
  package let node: NodeName
  /// The epoch of the runner's claim with which it ends; `nil` if it outlasts the runner's moves.
  package let epoch: UInt64?

  package init(serviceID: Int, node: NodeName, epoch: UInt64?) {
    (self.serviceID, self.node, self.epoch) = (serviceID, node, epoch)
  }

  package init?(body: [UInt8]) {
    guard let json = try? JSON.parse(body), let id = json["service_id"]?.intValue,
      let node = json["node"]?.stringValue.flatMap({ try? NodeName($0) })
    else { return nil }
    self.init(serviceID: Int(id), node: node, epoch: json["epoch"]?.intValue.map { UInt64(bitPattern: $0) })
  }

  package var body: [UInt8] {
    var object: JSONObject = ["service_id": .int(Int64(serviceID)), "node": .string(node.rawValue)]
    if let epoch { object["epoch"] = .int(Int64(bitPattern: epoch)) }
    return JSON.object(object).serialized()
  }
}
