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
      service does not become healthy. It also deploys a runner's code, and undoes
      its changes if that fails. A small file:

        name: shop
        runners:
          shop: {code: {from: ., prepare: make}, env: {PORT: 8000}}
        schedules:
          backup: {cron: "0 3 * * *", command: /opt/backup, timeout: 30m, retries: 3}
        services:
          web: {runner: shop, command: ./server}

      EXAMPLES
        hero-supervisor apply -f hero.yaml --check
        hero-supervisor apply -f hero.yaml --dry-run
        hero-supervisor apply -f hero.yaml --prune --undo-on-failure
      """)

  @OptionGroup var client: ClientOptions
  @Option(name: .shortAndLong, help: "A file to apply; - reads standard input. Repeatable.", completion: .file())
  var file: [String] = []
  @Flag(help: "Only validate the files, which may also be pipelines. Needs no node or key.") var check = false
  @Flag(name: [.long, .customShort("n")], help: "Print the changes without making them.") var dryRun = false
  @Flag(
    inversion: .prefixedNo,
    help:
      "Delete or keep what was applied under the file's name and is no longer in it. (default: keep it, but stop if it is a schedule or service)"
  )
  var prune: Bool?
  @Flag(
    help: "Change schedules, templates and webhooks only once the services work, and restore the rest if they fail.")
  var undoOnFailure = false
  @Flag(help: "Leave a failed deployment of code as it is, instead of undoing it.") var keepOnFailure = false
  @Option(
    help: ArgumentHelp("Take over the file's entries from the name under which they were applied.", valueName: "name"))
  var adopt: String?
  @Flag(help: "Keep what is no longer in the file, but let no file own it.") var disown = false
  @OptionGroup var progress: ServiceProgress
  @Flag(help: "Print the JSON Schema of such files and of pipelines, for editors.") var schema = false

  func validate() throws {
    if schema, !file.isEmpty { throw ValidationError("--schema reads no file; --check validates one") }
    if !schema, file.isEmpty { throw ValidationError("Missing expected argument '--file <file>'") }
    if check, dryRun { throw ValidationError("pass either --check or --dry-run, which also asks a node") }
    if prune == true, disown { throw ValidationError("pass either --prune or --disown, not both") }
    if prune == true, adopt != nil {
      throw ValidationError("--adopt cannot be combined with --prune; prune in a second step")
    }
    if undoOnFailure, keepOnFailure { throw ValidationError("pass either --undo-on-failure or --keep-on-failure") }
    if undoOnFailure, progress.noWait { throw ValidationError("--undo-on-failure must wait; remove --no-wait") }
  }

  func run() async throws {
    if schema { return StandardStreams.out(json: FileSchema().document) }
    if check { return try await FileCheck.run(file, printsJSON: client.json) }
    var definitions = try AppliedFiles(file.map { try DefinitionFile($0, as: .definitions) })
    if definitions.hasCode, progress.noWait, !dryRun {
      throw CommandFailure.usage("a file with code is deployed in steps, so apply must wait; remove --no-wait")
    }
    let node = try NodeConnection.open(client)
    let uploads = try await CodeUploads(for: &definitions, keyFile: client.secretFile, at: node)
    var call = ApplyCall(definitions: definitions, node: node, options: ["dry_run": .bool(dryRun)])
    if let prune { call.options["prune"] = .bool(prune) }
    if let adopt { call.options["adopt"] = .string(adopt) }
    if disown { call.options["disown"] = true }
    let isStaged = (undoOnFailure || definitions.hasCode) && !dryRun
    let first = try await call.send(isServicesOnly: isStaged)
    if client.json { StandardStreams.out(json: first) }
    var shown: [JSON] = []
    try await show(first, of: call, except: &shown)
    if dryRun, !client.json { uploads.list(changedBy: first["changes"]?.elements ?? []) }
    if dryRun || progress.noWait { return }
    if definitions.hasCode { call.options["deployments"] = DeploymentProgress(first, at: node).tokens }
    var applied = AppliedChanges(
      first, of: call, isStaged: isStaged, remedy: isStaged && !keepOnFailure ? .undo : .advise, isQuiet: client.json)
    if !applied.deployments.isEmpty {
      try await applied.awaitServices(shown: shown, onlyChanged: true)
      do { try await applied.deployments.complete(uploads) } catch let failure as DeploymentProgress.Failure {
        throw try await applied.failure(of: failure)
      }
      applied.add(try await resend(call, isServicesOnly: true, after: applied, shown: &shown))
    }
    try await applied.awaitServices(shown: shown)
    if applied.deferred.isEmpty, applied.deployments.isEmpty { return }
    let rest = try await resend(call, isServicesOnly: false, after: applied, shown: &shown)
    try await AppliedChanges(rest, of: call, isStaged: false, remedy: .advise, isQuiet: client.json)
      .awaitServices(shown: shown)
    for line in applied.deployments.summaries where !client.json { StandardStreams.out("\(line)\n") }
  }

  /// Makes deferred changes, and prints them.
  private func resend(_ call: ApplyCall, isServicesOnly: Bool, after applied: AppliedChanges, shown: inout [JSON])
    async throws -> JSON
  {
    var call = call
    // The node warns if a call adopts nothing. The name of applications also permits creating their deleted schedules.
    let adopts = adopt == "application" || applied.deferred.contains { $0["action"] == "adopt" }
    if !adopts { call.options["adopt"] = nil }
    let result = try await call.resend(isServicesOnly: isServicesOnly)
    try await show(result, of: call, except: &shown, isFirst: applied.deployments.isEmpty)
    return result
  }

  /// - Parameters:
  ///   - earlier: the warnings that were printed already. The new ones are added.
  ///   - isFirst: whether to print a summary even without changes.
  private func show(_ result: JSON, of call: ApplyCall, except earlier: inout [JSON], isFirst: Bool = true) async throws
  {
    let warnings = call.definitions.unanswered(result["warnings"]?.strings ?? []).map(JSON.string)
    let planned = result["changes"]?.elements ?? []
    // A dry run is followed by no other call, so it shows what a deployment would defer too.
    let changes = planned.filter { dryRun || $0["deferred"] != true }
    for warning in warnings where !earlier.contains(warning) { StandardStreams.error("warning: \(warning.cell)\n") }
    earlier += warnings
    let (shown, updated) = (Set(warnings), Set(changes.map { [$0["kind"], $0["name"]] }))
    let local = await call.definitions.warnings(on: call.node) {
      ["schedule", "service", "template"].contains($0) && updated.contains([.string($0), $1])
    }
    StandardStreams.warn(local.filter { !shown.contains(.string($0)) })
    for change in changes where change[cell: "kind"] == "webhook" {
      WebhookEntry.warnIfPrivate(change["after"], name: change[cell: "name"], remedy: "set allow_private: true")
    }
    if !client.json, isFirst || !changes.isEmpty {
      let condition =
        result["deployments"]?.elements.isEmpty == false && isFirst ? "the code is ready" : "the services work"
      await report(changes, deferring: planned.count - changes.count, until: condition)
    }
    for change in changes where dryRun && change["restarts"] == true {
      StandardStreams.error("note: this would restart service \(change[cell: "name"]), one copy at a time\n")
    }
  }

  private func report(_ changes: [JSON], deferring deferred: Int, until condition: String) async {
    for change in changes {
      StandardStreams.out(change.cells("action", "kind", "name").joined(separator: " ") + "\n")
      Self.printDifference(change["before"], change["after"], path: [])
      for secret in change["secrets"]?.elements ?? [] { StandardStreams.out("  - secret: \(secret.text)\n") }
    }
    let count = counted(changes.count, "change")
    let summary = changes.isEmpty ? "no changes" : dryRun ? "would apply \(count)" : "applied \(count)"
    if deferred == 0 {
      StandardStreams.out("\(summary)\n")
    } else if !changes.isEmpty {
      StandardStreams.out("\(summary); \(deferred) more once \(condition)\n")
    }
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
