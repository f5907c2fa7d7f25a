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

  private static let mostUploads = 5

  /// Uploads the code that the node lacks. The files may be lost with their runner's owner, and are then sent again.
  /// - Parameter terms: the parameter `deploy`, which gets a new id.
  func send(deploying terms: JSONObject?, _ uploads: CodeUploads) async throws(CommandFailure) -> JSON {
    guard var terms else { return try await send(options) }
    terms["id"] = .string(DeploymentPlan.Terms().id)
    let options = options.overridden(by: ["deploy": .object(terms)])
    let first = try await send(options)
    var latest = first
    for count in 1...Self.mostUploads {
      guard let missing = latest["missing_code"]?.strings else { break }
      do throws(CommandFailure) {
        for runner in missing { try await uploads.upload(for: runner, to: node) }
      } catch { guard NodeConnection.isTemporary(error), count < Self.mostUploads else { throw error } }
      latest = try await node.outlastingFailover { () async throws(CommandFailure) in try await send(options) }
    }
    guard latest["missing_code"] == nil else { throw .failed("the uploaded code keeps getting lost") }
    // The first call has made the webhooks and the new runners, so only its result has all changes.
    var result = first.objectValue ?? [:]
    (result["missing_code"], result["deployment"]) = (.none, latest["deployment"])
    return .object(result)
  }

  private func send(_ options: JSONObject) async throws(CommandFailure) -> JSON {
    var params = definitions.fields.overridden(by: options)
    // A node prunes these kinds only if it gets their lists.
    for kind in DefinitionKind.all where !kind.isKnownToAllClients && !params.keys.contains(kind.list) {
      params[kind.list] = kind.isSingle ? JSON.object(JSONObject()) : JSON.array([])
    }
    do throws(ClientError) { return try await node.client.call("config.apply", .object(params)) } catch {
      switch error {
      case .rpc(ErrorCode.conflict, _, let data) where data?["owner"] != nil:
        var failure = node.failure(error, calling: "config.apply")
        failure.hints = ["to take it over, add `--adopt \(shellWord(data?["owner"]?.cell ?? ""))`"]
        throw failure
      case .rpc(ErrorCode.wrongState, _, let data) where data?["unlisted"] != nil:
        var failure = node.failure(error, calling: "config.apply")
        failure.message =
          "no longer in the file, but would keep running: \(listing(data?["unlisted"]?.strings ?? [], atMost: 20))"
        failure.hints = [
          "nothing was changed; pass --prune to delete what is no longer in the file, --disown to keep it without an "
            + "owner, or --no-prune to leave it as it is"
        ]
        throw failure
      case .rpc(let code, _, let data) where CommandFailure.isUnknownToNode(code: code, data: data):
        // A name that this program does not know either is a mistake in a file.
        _ = try definitions.check()
        throw node.failure(error, calling: "config.apply")
      case .rpc(ErrorCode.invalidParams, let message, let data):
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
      default: throw node.failure(error, calling: "config.apply")
      }
    }
  }
}
