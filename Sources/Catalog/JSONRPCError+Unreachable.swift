import JSONRPC
import JobModel

extension JSONRPCError {
  /// Builds the error for nodes that cannot be reached (-32005).
  /// - Parameters:
  ///   - outcome: `not_done` or `unknown`, for a call that was routed to a single node.
  ///   - job: the job that the call was about. It exists, unless the outcome is unknown.
  package static func unreachable(
    _ nodes: [NodeName], _ reason: String, outcome: String? = nil, job: JobID? = nil
  ) -> JSONRPCError {
    let names = nodes.map(\.rawValue)
    var data: JSONObject = ["node": .string(names.first ?? ""), "nodes": .array(names.map(JSON.string))]
    if let outcome { data["outcome"] = .string(outcome) }
    if let job { data["job"] = .string(job.rawValue) }
    return JSONRPCError(
      code: ErrorCode.unreachable, message: "Cannot reach \(names.joined(separator: ", ")): \(reason)",
      data: .object(data))
  }
}
