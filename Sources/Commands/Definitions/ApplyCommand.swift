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
      valid. Several files with the same name are merged. The cluster deploys code,
      variables and services, and undoes the changes if that fails, even if this
      command is interrupted. A small file:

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
        hero-supervisor apply -f hero.yaml --prune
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
  @Flag(help: "Undo a failed deployment. This is the default.") var undoOnFailure = false
  @Flag(help: "Halt a failed deployment as it is, instead of undoing it.") var keepOnFailure = false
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
    if check { return try await FileCheck.run(file, credentials: client.credentialFiles, printsJSON: client.json) }
    var definitions = try AppliedFiles(file.map { try DefinitionFile($0, as: .definitions) })
    let node = try NodeConnection.open(client)
    let uploads = try await CodeUploads(for: &definitions, credentials: client.credentialFiles, at: node)
    var call = ApplyCall(definitions: definitions, node: node, options: ["dry_run": .bool(dryRun)])
    if let prune { call.options["prune"] = .bool(prune) }
    if let adopt { call.options["adopt"] = .string(adopt) }
    if disown { call.options["disown"] = true }
    let deploys = !dryRun && (definitions.hasCode || definitions.hasPrograms && !progress.noWait)
    let terms = deploys ? deploymentTerms(of: definitions) : nil
    let report = ChangeReport(call: call, client: client, isDryRun: dryRun)
    var (watch, changes, shown) = (DeploymentWatch(at: node), [JSON](), [JSON]())
    let deployment = try await watch.run(waits: !progress.noWait) {
      try await call.send(deploying: terms, uploads)
    } accepted: { result in
      (changes, shown) = (result["changes"]?.elements ?? [], await report.show(result))
    }
    if deployment != nil, progress.noWait {
      if !client.json { StandardStreams.out("the cluster is deploying \(counted(changes.count, "change"))\n") }
      return
    }
    if let failure = deployment.flatMap(DeploymentWatch.failure) { throw failure }
    await report.conclude(changes)
    if dryRun, !client.json { uploads.list(changedBy: changes) }
    if dryRun || progress.noWait { return }
    try await confirm(deployment, of: changes, call, shown: shown)
  }

  /// The parameter `deploy`, without its id.
  private func deploymentTerms(of definitions: AppliedFiles) -> JSONObject {
    var terms = JSONObject()
    if let commit = definitions.origin.flatMap(Git.commit(of:)) { terms["commit"] = .string(commit) }
    if keepOnFailure { terms["keep_on_failure"] = true }
    return terms
  }

  /// Prints what runs now. Throws unless all services of the file work, including those that no change could undo.
  private func confirm(_ deployment: JSON?, of changes: [JSON], _ call: ApplyCall, shown: [JSON]) async throws {
    let changed = Set(DeploymentWatch.services(of: deployment ?? ["changes": .array(changes)]))
    let own = (call.definitions.fields["services"]?.elements ?? []).map { $0[cell: "name"] }
    let outcomes = try await ServiceProgress.follow(
      applied: own + changed.subtracting(own).sorted(), changed: changed, shown: shown, at: call.node,
      isQuiet: client.json)
    for part in deployment?["runners"]?.elements ?? [] where !client.json && part["release"] != part["previous_release"]
    {
      guard call.definitions.hasCode(of: part["name"]) else { continue }
      StandardStreams.out("runner \(part[cell: "name"]) runs release \(part[cell: "release"])\n")
    }
    if let failure = ServiceProgress.failure(of: outcomes, advisesRollback: deployment == nil) { throw failure }
  }
}
