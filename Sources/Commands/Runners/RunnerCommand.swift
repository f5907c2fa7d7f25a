import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor runner …`: the runners of a cluster, through any of its nodes.
struct RunnerCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "runner", abstract: "Register, watch, start, stop, move and remove runners.",
    discussion: """
      EXAMPLES
        hero-supervisor runner register default
        hero-supervisor runner status
        hero-supervisor runner stop default --force
      """,
    subcommands: [
      RunnerRegister.self, RunnerList.self, RunnerShow.self, RunnerStatusCommand.self,
      RunnerStart.self, RunnerStop.self,
      RunnerMove.self, RunnerPause.self, RunnerResume.self, RunnerSet.self, RunnerHistory.self,
      RunnerRollback.self,
      RunnerDefaultsCommand.self,
      RunnerRemove.self, RunnerWorkersCommand.self,
    ])
}

struct RunnerRegister: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "register", abstract: "Register a runner.",
    discussion: """
      The runner starts immediately. Registering it again with the same queue only
      applies the given settings.

      EXAMPLES
        hero-supervisor runner register default
        hero-supervisor runner register nightly-2 --queue nightly
        hero-supervisor runner register mails --concurrency 8 --rate 100/1m
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The runner's name.") var name: String
  @Option(help: "The queue that it takes jobs from. (default: the runner's name)") var queue: String?
  @OptionGroup(title: "Settings") var settings: RunnerOptions

  func run() async throws {
    var params: JSONObject = ["name": .string(name), "queue": .string(queue ?? name)]
    try settings.add(to: &params)
    let node = try NodeConnection.open(client)
    // Without settings, an existing runner stays as it is.
    let update = params.count > 2 ? await RunnerUpdate(of: name, on: node) : nil
    try await client.perform("register_runner", .object(params), confirmation: "registered \(name)", on: node)
    var query: JSONObject = ["name": .string(name)]
    if settings.concurrency != nil { query["warnings"] = true }
    guard let update, let stored = await node.lookUp("runner.get", .object(query)) else { return }
    update.report(params, settings.retry, settings: stored)
    StandardStreams.warn(stored["warnings"]?.strings ?? [])
    if !client.json { settings.noteSingleNode(name, stored) }
  }
}

struct RunnerList: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "list", abstract: "List the runners and their states.",
    discussion: """
      --json prints name and state pairs; `runner status --json` also has "paused".

      EXAMPLES
        hero-supervisor runner list
        hero-supervisor runner list --watch
        hero-supervisor runner list --quiet | xargs -n 1 hero-supervisor runner start
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var lists: ListOptions
  @OptionGroup var partial: PartialFlag
  @OptionGroup var redraw: WatchFlag

  func validate() throws { try redraw.check(isForScripts: lists.isJSON(client) || lists.isNamesOnly) }

  func run() async throws {
    let node = try NodeConnection.open(client)
    if redraw.watch {
      return try await Watch(node: node).run { (_) throws(CommandFailure) in
        let answer = try await node.silent.answer(to: "get_all_runner_status", .array([]))
        return (MissingMembers(answer).text() ?? "") + Self.table(answer.result)
      }
    }
    let method = lists.isNamesOnly ? "list_runners" : lists.isJSON(client) ? "get_all_status" : "get_all_runner_status"
    let answer = try await node.answer(to: method, .array([]))
    if !lists.print(answer.result, client, name: { $0 }) { StandardStreams.out(table: Self.table(answer.result)) }
    try partial.check(answer)
  }

  /// Renders the result of `get_all_runner_status`.
  private static func table(_ result: JSON) -> String {
    Table(["NAME", "STATE"], rows: result.elements.map { [$0[cell: "name"], state($0)] }).rendered
  }

  /// The STATE column. The API reports a pause separately from the state.
  fileprivate static func state(_ status: JSON) -> String {
    let state = status[cell: "state"]
    guard status["paused"] == .bool(true) else { return state }
    return state == "running" ? "paused" : "\(state),paused"
  }
}

struct RunnerStatusCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "status", abstract: "Show each runner's node, state and job counts.",
    discussion: """
      WAITS is the age of the job at the head of the queue. A narrow terminal
      shows fewer columns.

      EXAMPLES
        hero-supervisor runner status
        hero-supervisor runner status default --json
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The runner. (default: all)", completion: .runnerName) var name: String?
  @OptionGroup var lists: ListOptions
  @OptionGroup var partial: PartialFlag

  func run() async throws {
    let node = try NodeConnection.open(client)
    let answer =
      if let name {
        try await node.answer(to: "get_runner_status", ["actor_id": .string(name)])
      } else {
        try await node.answer(to: "get_all_runner_status", .array([]))
      }
    show(answer.result)
    try partial.check(answer)
  }

  private func show(_ result: JSON) {
    if client.json || lists.form == .json { return StandardStreams.out(json: result) }
    let statuses = name == nil ? result : [result]
    if lists.print(statuses, client) { return }
    let numbers = ["EPOCH", "CONCURRENCY", "QUEUED", "WAITS", "RUNNING", "COMPLETED", "FAILED", "TIMEOUT"]
    let header = ["NAME", "QUEUE", "NODE", "STATE"] + numbers
    let rows = statuses.elements.map { status in
      header.map { title -> String in
        switch title {
        case "WAITS": ShortTime.since(status["waiting_since"])
        case "STATE": RunnerList.state(status)
        default: status[cell: title.lowercased()]
        }
      }
    }
    let table = Table(header, rightAligned: Set(numbers), rows: rows)
    let optionalColumns = lists.isWide ? [] : ["EPOCH", "TIMEOUT", "COMPLETED", "QUEUE", "CONCURRENCY"]
    StandardStreams.out(table: table.rendered(dropping: optionalColumns))
    for service in result["services"]?.elements ?? [] {
      let copies = "\(service[cell: "ready"]) of \(service[cell: "desired"]) copies ready"
      StandardStreams.out("service \(service[cell: "name"]): \(service[cell: "state"]), \(copies)\n")
    }
  }
}

struct RunnerMove: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "move", abstract: "Move a runner and its queue to another node.",
    discussion: """
      All runners of its queue move with it, and so do the queued jobs.
      Running jobs finish where they are.

      EXAMPLES
        hero-supervisor runner move default node-2
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The runner name.", completion: .runnerName) var name: String
  @Argument(help: "The destination node.", completion: .nodeName) var node: String

  func run() async throws {
    try await client.perform(
      "runner.move", ["name": .string(name), "node": .string(node)], confirmation: "moved \(name) to \(node)")
  }
}
