import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor store resume`: ends the pause of `store import --paused`.
struct StoreResume: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "resume", abstract: "Start the work that `store import --paused` holds.",
    discussion: """
      Calls a running node with an admin key, and applies to the whole cluster.
      Runners and schedules that were paused in the export stay paused.

      EXAMPLES
        hero-supervisor store resume
      """)

  @OptionGroup var client: ClientOptions

  func run() async throws {
    let result = try await client.call("store.resume", [:])
    let text =
      result["was_paused"] == true ? "resumed runners, schedules, services and webhooks\n" : "the store is not paused\n"
    StandardStreams.out(client.json ? result.pretty() : text)
  }
}
