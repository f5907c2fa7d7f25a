import Cluster

/// What one node knows about a service's surroundings, which may explain why it does not work.
package struct ServiceHints: Sendable {
  package let service: ServiceName
  let node: NodeName
  /// The jobs and services, of any runner, that hold what a copy waits for.
  let holders: String?
  /// The first entries that its confined copies cannot open, because they were created after those started.
  let newPaths: [String]
  let newPathCount: Int

  static let mostPaths = 5

  var warning: String? {
    if newPaths.isEmpty { return nil }
    let rest = newPathCount > newPaths.count ? " and \(newPathCount - newPaths.count) more" : ""
    return
      "the confined copies of service \(service) on \(node) cannot open \(newPaths.joined(separator: ", "))\(rest), "
      + "created above a private path since they started; if they need that, run `service restart \(service)`"
  }
}

extension ServiceHints: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(each: service, node, holders, newPaths, newPathCount)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (service, node, holders, newPaths, newPathCount) = try reader.values()
  }
}
