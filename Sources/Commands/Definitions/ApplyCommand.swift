import ArgumentParser
import JSONRPC
import Supervisor
import SupervisorClient
import Terminal

/// `hero-supervisor apply`
struct ApplyCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "apply", abstract: "Set runners, templates, schedules, services and webhooks from a YAML file.",
    discussion: """
      In the file, a flag of `schedule create`, `service create`, `runner register`
      or `webhook create` is a key. Nothing is changed unless the whole file is
      valid. Several files with the same name are merged. The command fails if a
      service does not become healthy. A small file:

        name: shop
        schedules:
          backup: {cron: "0 3 * * *", command: /opt/backup, timeout: 30m, retries: 3}
        services:
          web: {command: ./server, directory: /srv/shop, env: {PORT: 8000}}

      EXAMPLES
        hero-supervisor apply -f hero.yaml --check
        hero-supervisor apply -f hero.yaml --dry-run
        hero-supervisor apply -f hero.yaml --prune
      """)

  @OptionGroup var client: ClientOptions
  @Option(name: .shortAndLong, help: "A file to apply; - reads standard input. Repeatable.", completion: .file())
  var file: [String] = []
  @Flag(help: "Only validate the files, which may also be pipelines. Needs no node or key.") var check = false
  @Flag(name: [.long, .customShort("n")], help: "Print the changes without making them.") var dryRun = false
  @Flag(help: "Delete what was applied under the file's name and is no longer in it.") var prune = false
  @OptionGroup var progress: ServiceProgress
  @Flag(help: "Print the JSON Schema of such files and of pipelines, for editors.") var schema = false

  func validate() throws {
    if schema, !file.isEmpty { throw ValidationError("--schema reads no file; --check validates one") }
    if !schema, file.isEmpty { throw ValidationError("Missing expected argument '--file <file>'") }
    if check, dryRun { throw ValidationError("pass either --check or --dry-run, which also asks a node") }
  }

  func run() async throws {
    if schema { return StandardStreams.out(json: FileSchema().document) }
    if check { return try await FileCheck.run(file, printsJSON: client.json) }
    let definitions = try AppliedFiles(file.map { try DefinitionFile($0, as: .definitions) })
    let result = try await send(definitions)
    let (warnings, changes) = (result["warnings"]?.elements ?? [], result["changes"]?.elements ?? [])
    for warning in warnings { StandardStreams.error("warning: \(warning.cell)\n") }
    let (shown, updated) = (Set(warnings), Set(changes.map { [$0["kind"], $0["name"]] }))
    let local = await definitions.warnings(on: try NodeConnection.open(client)) {
      ["schedule", "service", "template"].contains($0) && updated.contains([.string($0), $1])
    }
    StandardStreams.warn(local.filter { !shown.contains(.string($0)) })
    for change in changes where change[cell: "kind"] == "webhook" {
      WebhookEntry.warnIfPrivate(change["after"], name: change[cell: "name"], remedy: "set allow_private: true")
    }
    if client.json {
      StandardStreams.out(json: result)
    } else {
      await report(changes)
      let runners = definitions.fields["runners"]?.elements ?? []
      await DefaultTimeouts.report(changes, runners: runners, on: try NodeConnection.open(client))
    }
    if dryRun { return }
    let services = (definitions.fields["services"]?.elements ?? []).map { $0[cell: "name"] }
    let changed = changes.filter { $0[cell: "kind"] == "service" }.map { $0[cell: "name"] }
    try await progress.follow(
      applied: services, changed: Set(changed), shown: warnings, client)
  }

  private func report(_ changes: [JSON]) async {
    for change in changes {
      StandardStreams.out(change.cells("action", "kind", "name").joined(separator: " ") + "\n")
      Self.printDifference(change["before"], change["after"], path: [])
      for secret in change["secrets"]?.elements ?? [] { StandardStreams.out("  - secret: \(secret.text)\n") }
    }
    let count = counted(changes.count, "change")
    StandardStreams.out(changes.isEmpty ? "no changes\n" : dryRun ? "would apply \(count)\n" : "applied \(count)\n")
    if dryRun { return }
    await SchedulePlacement.report(
      runners: changes.compactMap(Self.newRunner), templates: changes.compactMap(Self.newTemplate), client)
  }

  /// Returns the template of a schedule that is new, or has got another.
  private static func newTemplate(in change: JSON) -> String? {
    let template = change["after"]?["template"]?.stringValue
    return template == change["before"]?["template"]?.stringValue ? nil : template
  }

  /// Returns the runner of a schedule that is new, or has got another.
  private static func newRunner(in change: JSON) -> String? {
    let runner = change["after"]?["job"]?["runner"]?.stringValue
    return runner == change["before"]?["job"]?["runner"]?.stringValue ? nil : runner
  }

  private func send(_ definitions: AppliedFiles) async throws(CommandFailure) -> JSON {
    var params = definitions.fields
    params["dry_run"] = .bool(dryRun)
    params["prune"] = .bool(prune)
    let node = try NodeConnection.open(client)
    do throws(ClientError) { return try await Self.apply(params, at: node) } catch {
      switch error {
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

  private static func printDifference(_ before: JSON?, _ after: JSON?, path: [String]) {
    guard before?.text != after?.text else { return }
    // An empty object means nothing, except where it declares a parameter.
    let isBareParameter =
      path.count == 2 && path[0] == "params" && [before?.text, after?.text].compactMap(\.self) == ["{}"]
    if !isBareParameter, before?.objectValue != nil || after?.objectValue != nil {
      let added = (after?.objectValue?.keys ?? []).filter { before?[$0] == nil }
      for key in (before?.objectValue?.keys ?? []) + added {
        printDifference(before?[key], after?[key], path: path + [key])
      }
      return
    }
    let (old, new) = (before?.stringValue ?? "", after?.stringValue ?? "")
    if old.utf8.contains(0x0A) || new.utf8.contains(0x0A) {
      StandardStreams.out("  \(old.isEmpty ? "+" : new.isEmpty ? "-" : "~") \(path.joined(separator: ".")):\n")
      return StandardStreams.out(LineDifference.lines(from: old, to: new).map { "    \($0)\n" }.joined())
    }
    for case (let sign, let value?) in [("-", before), ("+", after)] {
      // A job's timeout of 0 would read as no limit.
      let text = path == ["job", "timeout"] && value.doubleValue == 0 ? "the runner's default" : value.text
      StandardStreams.out("  \(sign) \(path.joined(separator: ".")): \(text)\n")
    }
  }
}
