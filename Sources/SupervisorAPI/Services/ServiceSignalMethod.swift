import JSONRPC
import Supervisor

extension SupervisorAPI {
  /// `service.signal`. It fails only if no copy is known to have got the signal.
  func signal(_ service: Service, _ params: Params, _ call: APICall) async throws(JSONRPCError) -> JSON {
    guard let signal = try ServiceSignal(params, "signal") else {
      throw params.invalid("signal", expected: "a signal's name, such as HUP")
    }
    let nodes: [NodeName]? = try params.list("nodes", count: 1...1000, expected: "an array of 1 to 1000 node names") {
      $0.stringValue.flatMap { try? NodeName($0) }
    }
    let replica = try params.optionalInt("replica", in: 0...Service.counts.upperBound - 1)
    let outcomes = await registry.services.send(signal, to: service, on: nodes, replica: replica)
    let (sent, failed) = (outcomes.filter { $0.refusal == nil }, outcomes.filter { $0.refusal != nil })
    if sent.isEmpty {
      let reason = failed.first.map { "\($0.node)\($0.replica.map { "/\($0)" } ?? ""): \($0.refusal ?? "")" }
      throw .wrongState(
        "Cannot signal service \"\(service.name)\": \(reason ?? "no such copy runs")",
        data: ["service": .string(service.name.rawValue), "failed": .array(failed.map(\.json))])
    }
    return call.marking(
      ["signal": .string(signal.name), "signalled": .array(sent.map(\.json)), "failed": .array(failed.map(\.json))],
      lacking: nodes == nil ? registry.view.ownership.failedMembers : [])
  }
}

extension SignalOutcome {
  fileprivate var json: JSON {
    var object: JSONObject = ["node": .string(node.rawValue)]
    if let replica { object["replica"] = .int(Int64(replica)) }
    if let pid { object["pid"] = .int(Int64(pid)) }
    if let refusal { object["reason"] = .string(refusal) }
    return .object(object)
  }
}
