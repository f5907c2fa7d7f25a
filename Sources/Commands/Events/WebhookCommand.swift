import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// `hero-supervisor webhook …`: the servers that are notified when jobs end.
struct WebhookCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "webhook", abstract: "Send alerts and job outcomes to HTTP, chat or mail.",
    discussion: """
      A stored webhook applies to all nodes. Changing one needs an admin key.

      EXAMPLES
        hero-supervisor webhook create ops --url env:SLACK_URL --format slack
        hero-supervisor webhook list
      """,
    subcommands: [
      WebhookList.self, WebhookShow.self, WebhookCreate.self, WebhookUpdate.self, WebhookDelete.self, WebhookTest.self,
    ])
}

struct WebhookCreate: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "create", abstract: "Store a webhook for the whole cluster.",
    discussion: """
      By default it gets problems, and scheduled runs that fail or are missed. The
      URL and signing secret are stored encrypted. Mail needs --from and --to.

      EXAMPLES
        hero-supervisor webhook create ops --url env:SLACK_URL --format slack
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The webhook's name.") var name: String
  @OptionGroup var fields: WebhookFields

  func run() async throws {
    guard fields.url != nil else { throw CommandFailure.usage("--url is required") }
    let result = try await fields.send("webhook.create", name: name, client)
    StandardStreams.out(client.json ? result.pretty() : "created \(name)\n")
  }
}

struct WebhookUpdate: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "update", abstract: "Change a stored webhook.",
    discussion: """
      Omitted settings stay. Pending messages are sent with the new settings.

      EXAMPLES
        hero-supervisor webhook update ops --event job.failed --event node.failed
        hero-supervisor webhook update ops --unset events
      """)

  private static let optionalFields = ["events", "runner", "caller_id", "signing_secret", "ca"]

  @OptionGroup var client: ClientOptions
  @Argument(help: "The webhook's name.") var name: String
  @OptionGroup var fields: WebhookFields
  @Option(help: ArgumentHelp("Reset events, runner, caller_id, signing_secret or ca. Repeatable.", valueName: "field"))
  var unset: [String] = []

  func run() async throws {
    let unset = try UnsetFields(unset, among: Self.optionalFields).fields
    var definition = try await fields.send("webhook.update", name: name, unset: unset, client).objectValue ?? [:]
    let before = definition["previous"]
    definition["previous"] = Optional.none
    let result = JSON.object(definition)
    UpdateReport("webhook \(name)").print(from: before, to: result, fields: StoredWebhook.fields)
    StandardStreams.out(client.json ? result.pretty() : "updated \(name)\n")
  }
}

struct WebhookDelete: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "delete", abstract: "Delete a stored webhook and its pending messages.",
    discussion: """
      EXAMPLES
        hero-supervisor webhook delete ops
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The webhook's name.") var name: String

  func run() async throws {
    let node = try NodeConnection.open(client)
    let before = await node.lookUp("webhook.list", .array([]))?.elements.first { $0["name"] == .string(name) }
    try await client.change(name, by: "webhook.delete", "deleted", on: node)
    UpdateReport("webhook \(name)").warnIfOwned(before)
  }
}

struct WebhookTest: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "test", abstract: "Send a test message.",
    discussion: """
      Every node sends one message. The command fails if any of them cannot.

      EXAMPLES
        hero-supervisor webhook test ops
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The webhook's name.") var name: String
  @OptionGroup var partial: PartialFlag

  func run() async throws {
    let result = try await client.call("webhook.test", ["name": .string(name)])
    if client.json { StandardStreams.out(json: result) }
    guard let trials = result["nodes"]?.arrayValue else { throw CommandFailure.unexpected("webhook.test", result) }
    let untested = trials.filter { $0["delivered"]?.boolValue == nil }.map {
      "node \($0[cell: "node"]) was not tested: \($0[cell: "problem"])"
    }
    try await Shortfall(untested, isAllowed: partial.allowPartial).check { try report(trials) }
  }

  private func report(_ trials: [JSON]) throws {
    let senders = trials.filter { $0["delivered"]?.boolValue == true }.map { $0[cell: "node"] }
    if !client.json, !senders.isEmpty {
      let origin = trials.count > 1 ? " from \(senders.joined(separator: ", "))" : ""
      StandardStreams.out("delivered a test message to \(name)\(origin)\n")
    }
    let failures = trials.filter { $0["delivered"]?.boolValue == false }.map { trial -> String in
      "node \(trial[cell: "node"]) cannot deliver to \(name): \(trial[cell: "problem"])"
    }
    guard let last = failures.last else { return }
    for failure in failures.dropLast() { StandardStreams.error(CommandFailure.failed(failure).rendered) }
    throw CommandFailure.failed(last)
  }
}

struct WebhookList: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "list", abstract: "List the webhooks of all nodes with their delivery counts.",
    discussion: """
      Each node reports the jobs that ended on it, and counts since its start.
      A warning names the members whose configuration lacks a webhook.

      EXAMPLES
        hero-supervisor webhook list
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var lists: ListOptions
  @OptionGroup var partial: PartialFlag

  func run() async throws {
    let answer = try await NodeConnection.open(client).answer(to: "webhook.list", .array([]))
    show(answer.result)
    try partial.check(answer)
  }

  private func show(_ webhooks: JSON) {
    var seen: Set<String> = []
    for webhook in webhooks.elements where seen.insert(webhook[cell: "name"]).inserted {
      let missing = (webhook["missing_on"]?.elements ?? []).map(\.cell).joined(separator: ", ")
      if missing.isEmpty { continue }
      StandardStreams.error(
        "warning: webhook \(webhook[cell: "name"]) is missing on \(missing); `webhook create` covers all nodes\n")
    }
    if lists.print(webhooks, client) { return }
    let header = ["WEBHOOK", "NODE", "SERVER", "DELIVERED", "WAITING", "PROBLEM"]
    let rows = webhooks.elements.map { $0.cells("name", "node", "server", "delivered", "waiting", "problem") }
    StandardStreams.out(table: Table(header, rightAligned: ["DELIVERED", "WAITING"], rows: rows).rendered)
  }
}

struct WebhookShow: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "show", abstract: "Show a webhook's events and deliveries on each node.",
    discussion: """
      Only the scheme and host of its URL are shown. --json prints an array with an
      object for each node.

      EXAMPLES
        hero-supervisor webhook show ops
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The webhook's name.") var name: String
  @OptionGroup var partial: PartialFlag

  func run() async throws {
    let answer = try await NodeConnection.open(client).answer(to: "webhook.list", .array([]))
    let gaps = MissingMembers(answer).gaps()
    try await Shortfall(gaps, isAllowed: partial.allowPartial).check {
      show(try ListEntry.find("webhook", name, in: answer.result))
    }
  }

  private func show(_ entries: [JSON]) {
    if client.json { return StandardStreams.out(json: .array(entries)) }
    for (index, entry) in entries.enumerated() {
      if index > 0 { StandardStreams.out("\n") }
      ListEntry.print(entry, asJSON: false)
    }
  }
}
