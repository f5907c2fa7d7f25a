import JSONRPC
import Supervisor
import SupervisorClient
import Terminal

/// Sends files to `config.apply`, and words its errors in terms of those files.
struct ApplyCall {
  let definitions: AppliedFiles
  let node: NodeConnection
  /// The parameters of every call, besides the definitions.
  var options: JSONObject

  /// The flags of the parameters that 0.5.0 refuses.
  private static let newerFlags = ["adopt": "--adopt", "disown": "--disown", "services_only": "--undo-on-failure"]

  /// Sends a call that continues an earlier one. It is repeated through a failover.
  func resend(isServicesOnly: Bool, isDryRun: Bool = false) async throws(CommandFailure) -> JSON {
    var call = self
    call.options["dry_run"] = .bool(isDryRun)
    // Pruning refuses a busy runner, which says nothing about the other entries.
    if isDryRun { (call.options["prune"], call.options["disown"]) = (.none, .none) }
    return try await node.outlastingFailover { () async throws(CommandFailure) in
      try await call.send(isServicesOnly: isServicesOnly)
    }
  }

  func send(isServicesOnly: Bool) async throws(CommandFailure) -> JSON {
    var params = definitions.fields.overridden(by: options)
    if isServicesOnly { params["services_only"] = true }
    do throws(ClientError) { return try await Self.apply(params, at: node) } catch {
      switch error {
      case .rpc(ErrorCode.conflict, _, let data) where data?["owner"] != nil:
        var failure = node.failure(error, calling: "config.apply")
        failure.hints = ["to take it over, add `--adopt \(shellWord(data?["owner"]?.cell ?? ""))`"]
        throw failure
      case .rpc(ErrorCode.invalidParams, let message, let data):
        let field = String((data?["field"]?.stringValue ?? "").trimmingPrefix("params."))
        if definitions.hasCode, field == "services_only" {
          throw CommandFailure(message: "nodes before 0.6.0 do not support code; upgrade them", status: .refused)
        }
        if let flag = Self.newerFlags[field] {
          throw .usage("\(flag): \(message)", hints: ["nodes before 0.6.0 do not support this flag"])
        }
        let fault = JSONRPCError(code: ErrorCode.invalidParams, message: message, data: data).fault
        if let fault { _ = try definitions.check(after: fault) }
        throw .usage(message)
      case .rpc(ErrorCode.notFound, _, let data):
        var failure = node.failure(error, calling: "config.apply")
        let uses = ["runner", "template"].compactMap { noun in
          data?[noun].flatMap { definitions.use(of: noun, named: $0) }
        }
        failure.hints = uses + failure.hints
        throw failure
      case .rpc(ErrorCode.methodNotFound, _, _):
        throw CommandFailure(message: "the node does not support apply; upgrade it", status: .refused)
      default: throw node.failure(error, calling: "config.apply")
      }
    }
  }

  /// A node prunes a newer kind only if it gets its list, so empty ones are added, except those that it refuses.
  private static func apply(_ params: JSONObject, at node: NodeConnection) async throws(ClientError) -> JSON {
    var empty = DefinitionKind.all.filter { !$0.isKnownToAllClients && !params.keys.contains($0.list) }
    while true {
      var full = params
      for kind in empty { full[kind.list] = kind.isSingle ? JSON.object(JSONObject()) : JSON.array([]) }
      do throws(ClientError) { return try await node.client.call("config.apply", .object(full)) } catch {
        guard case .rpc(ErrorCode.invalidParams, _, let data) = error, let field = data?["field"]?.stringValue,
          let index = empty.map(\.list).firstIndex(of: String(field.trimmingPrefix("params.")))
        else { throw error }
        empty.remove(at: index)
      }
    }
  }
}
