import ArgumentParser
import JSONRPC
import NodeSettings
import Supervisor
import SupervisorClient
import Terminal

/// The flags of `webhook create` and `webhook update`.
struct WebhookFields: ParsableArguments {
  @Option(help: "An https, http, smtp or smtps URL, or env:NAME or file:PATH to read it here.") var url: String?
  @Option(help: "The format of HTTP requests: standard (JSON, the default) or slack.") var format: String?
  @Option(
    help: ArgumentHelp(
      "An event to deliver: \(StoredWebhook.eventNames.joined(separator: ", ")). Repeatable. (default: the first five)")
  )
  var event: [String] = []
  @Option(name: .shortAndLong, help: "Report only this runner's jobs and schedules.", completion: .runnerName)
  var runner: String?
  @Option(help: "Report only this caller's jobs and schedules.") var caller: String?
  @Flag(inversion: .prefixedNo, help: "Allow a private or loopback address.") var allowPrivate: Bool?
  @Option(help: ArgumentHelp("Sign requests with the secrets in this file.", valueName: "file"), completion: .file())
  var signingSecretFile: String?
  @Option(
    help: ArgumentHelp("Verify the receiver with this CA instead of the system's.", valueName: "file"),
    completion: .file())
  var receiverCaFile: String?
  @Option(help: ArgumentHelp("The sender of mail.", valueName: "address")) var from: String?
  @Option(help: ArgumentHelp("A recipient of mail. Repeatable.", valueName: "address")) var to: [String] = []

  private static let flags = [
    "name": "NAME", "events": "--event", "caller_id": "--caller", "signing_secret": "--signing-secret-file",
    "ca": "--receiver-ca-file", "ca_file": "--receiver-ca-file",
  ]

  /// - Parameter unset: the fields to reset.
  func send(_ method: String, name: String, unset: [String] = [], _ client: ClientOptions) async throws -> JSON {
    func flag(_ field: String) -> String { Self.flags[field] ?? "--\(field)" }
    for kind in event where !StoredWebhook.eventNames.contains(kind) {
      throw CommandFailure.usage(
        "--event: expected one of \(StoredWebhook.eventNames.joined(separator: ", ")), got \(quoted(kind))")
    }
    if let list = to.first(where: { $0.contains(",") }) {
      throw CommandFailure.usage("--to: expected one address, got \(quoted(list))", hints: ["repeat --to for each"])
    }
    var params = try WebhookEntry.resolve(entry, in: DataDirectory.workingDirectory) { .usage("\(flag($0)): \($1)") }
    params["name"] = .string(name)
    for field in unset {
      guard params[field]?.isNull != false else {
        throw CommandFailure.usage("\(flag(field)) conflicts with --unset \(field)")
      }
      params[field] = JSON.null
    }
    let node = try NodeConnection.open(client)
    do throws(ClientError) {
      let definition: JSON = try await node.client.call(method, .object(params))
      WebhookEntry.warnIfPrivate(definition, name: name, remedy: "run `webhook update \(name) --allow-private`")
      return definition
    } catch {
      guard case .rpc(ErrorCode.invalidParams, let message, let data) = error,
        !CommandFailure.isUnknownToNode(code: ErrorCode.invalidParams, data: data),
        let fault = JSONRPCError(code: ErrorCode.invalidParams, message: message, data: data).fault
      else { throw node.failure(error, calling: method) }
      throw CommandFailure.usage(flag(String(fault.field.trimmingPrefix("params."))) + fault.remark)
    }
  }

  private var entry: JSONObject {
    var entry = JSONObject()
    let texts: [(String, String?)] = [
      ("url", url), ("format", format), ("runner", runner), ("caller_id", caller), ("from", from),
      ("signing_secret", signingSecretFile.map { "file:\($0)" }), ("ca_file", receiverCaFile),
    ]
    for case (let field, let text?) in texts { entry[field] = .string(text) }
    for (field, list) in [("events", event), ("to", to)] where !list.isEmpty {
      entry[field] = .array(list.map { .string($0) })
    }
    if let allowPrivate { entry["allow_private"] = .bool(allowPrivate) }
    return entry
  }
}
