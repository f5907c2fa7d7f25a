import ArgumentParser
import JSONRPC
import Terminal

struct StoreConfirmClock: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "confirm-clock", abstract: "Confirm that a node's clock is correct after a jump.",
    discussion: """
      A node with a SQLite store warns when the date differs by more than an hour
      from what the store expected: the clock was set, or the machine was off. The
      warning clears once the clock has been steady for a day. This command clears
      it now, by accepting the date as correct. A jump does not age or delete jobs.
      Applies to the node at the endpoint, and needs an admin key.

      EXAMPLES
        hero-supervisor store confirm-clock
      """)

  @OptionGroup var client: ClientOptions

  func run() async throws {
    let result = try await client.call("store.confirm_clock", [:])
    if client.json { return StandardStreams.out(json: result) }
    let seconds = result["confirmed_seconds"]?.intValue ?? 0
    StandardStreams.out(seconds == 0 ? "no clock jump to confirm\n" : "confirmed a clock jump of \(seconds) s\n")
  }
}
