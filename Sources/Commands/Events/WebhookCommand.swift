import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor webhook …`: the servers that are notified when jobs end.
struct WebhookCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "webhook", abstract: "Inspect webhook deliveries.",
    discussion: """
      EXAMPLES
        hero-supervisor webhook list
      """,
    subcommands: [WebhookList.self])
}

struct WebhookList: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "list", abstract: "List the webhooks of all nodes with their delivery counts.",
    discussion: """
      Each node reports the jobs that ended on it, and counts since its start.
      Webhooks are defined in the configuration.

      EXAMPLES
        hero-supervisor webhook list
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var lists: ListOptions

  func run() async throws {
    let webhooks = try await NodeConnection.open(client).answer(to: "webhook.list", .array([])).warnIfIncomplete()
      .result
    if lists.print(webhooks, client) { return }
    let header = ["WEBHOOK", "NODE", "SERVER", "DELIVERED", "WAITING", "PROBLEM"]
    let rows = webhooks.elements.map { $0.cells("name", "node", "server", "delivered", "waiting", "problem") }
    StandardStreams.out(table: Table(header, rightAligned: ["DELIVERED", "WAITING"], rows: rows).rendered)
  }
}
