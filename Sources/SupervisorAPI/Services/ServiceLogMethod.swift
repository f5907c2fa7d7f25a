import JSONRPC
import Supervisor

extension SupervisorAPI {
  /// `service.logs`. Its cursor has a position in each node's log.
  func serviceLog(_ params: Params, _ call: APICall) async throws(JSONRPCError) -> JSON {
    let grant = try authenticator.admit(params, call)
    try params.refuseOthers(than: ["secret", "name", "node", "replica", "tail", "cursor"])
    let service = try writers.services.service(params.name("name"), grant)
    let node: NodeName? = try params.optionalName("node")
    if let node, node != registry.node {
      let members = await registry.membership.members()
      guard members.contains(where: { $0.name == node }) else { throw .notFound("node", node.rawValue) }
    }
    let replica = try params.optionalInt("replica", in: 0...Service.counts.upperBound - 1)
    let tail = try params.optionalInt("tail", in: 0...10_000) ?? 100
    let positions = try params.logPositions()
    let log = await registry.services.serviceLog(
      of: service, node: node, replica: replica, after: positions, tail: tail)
    try authenticator.recheck(params, call)
    let lines = log.lines.map { entry -> JSON in
      [
        "time": .time(Timestamp(milliseconds: entry.line.unixMilliseconds)), "node": .string(entry.node.rawValue),
        "replica": .int(Int64(entry.line.replica)), "stream": .string(entry.line.stream.rawValue),
        "text": .string(entry.line.text),
      ]
    }
    func cursor(_ positions: [NodeName: Int]) -> JSON {
      var object = JSONObject()
      for (name, offset) in positions.sorted(by: { $0.key < $1.key }) { object[name.rawValue] = .int(Int64(offset)) }
      return .object(object)
    }
    let result: JSON = [
      "lines": .array(lines), "cursor": cursor(log.next), "skipped_bytes": .int(Int64(log.skippedBytes)),
      "dropped_bytes": .int(Int64(log.droppedBytes)), "truncated": cursor(log.truncated),
    ]
    return call.marking(result, lacking: log.unreachable)
  }
}

extension Params {
  fileprivate func logPositions() throws(JSONRPCError) -> [NodeName: Int]? {
    guard optional("cursor") != nil else { return nil }
    var positions: [NodeName: Int] = [:]
    let members = try params("cursor").object.members
    for (name, value) in members {
      guard members.count <= Self.maximumListItems, let node = try? NodeName(name), let position = value.intValue,
        position >= 0, position < 1 << 62
      else {
        throw invalid("cursor", expected: "the cursor of an earlier response")
      }
      positions[node] = Int(position)
    }
    return positions
  }
}
