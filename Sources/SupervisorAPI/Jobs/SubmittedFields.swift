import ExactText
import JSONRPC
import Supervisor

/// The fields that a job in `jobs.submit` may have.
enum SubmittedFields {
  private static let names = JobField.all.map(\.name)

  /// The further fields of `job.get`, so that its result can be submitted again.
  private static let printed: [String] = {
    let document = SupervisorAPI.openRPCDocument
    func properties(of schema: JSON) -> [String] {
      if let name = schema["$ref"]?.stringValue?.split(separator: "/").last {
        return properties(of: document["components"]?["schemas"]?[String(name)] ?? .null)
      }
      return (schema["properties"]?.objectValue?.keys ?? []) + (schema["allOf"]?.arrayValue ?? []).flatMap(properties)
    }
    let method = document["methods"]?.arrayValue?.first { $0["name"] == "job.get" }
    return properties(of: method?["result"]?["schema"] ?? .null)
  }()

  /// - Parameter job: has its defaults, and so all fields of the contract.
  static func refuseUnknown(in job: Params) throws(JSONRPCError) {
    guard job.object.count > JobField.contract.count,
      let unknown = job.object.keys.first(where: { !names.containsExactly($0) && !printed.containsExactly($0) })
    else { return }
    try Params(JSONObject(members: [(unknown.shortened(toBytes: 64), .null)]), path: job.path).refuseOthers(than: names)
  }
}
