import ArgumentParser
import JSONRPC
import Terminal

struct RunnerStart: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "start", abstract: "Start one or all stopped runners.",
    discussion: """
      EXAMPLES
        hero-supervisor runner start default
        hero-supervisor runner start --all
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var which: WhichRunners

  func run() async throws {
    try await which.act(client, one: "start_runner", all: "start_all", done: "started")
  }
}

struct RunnerStop: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "stop", abstract: "Stop one or all runners, and wait for their running jobs to finish.",
    discussion: """
      EXAMPLES
        hero-supervisor runner stop default
        hero-supervisor runner stop --all --force
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var which: WhichRunners
  @Flag(help: "Also stop the running jobs; they end as failed.") var force = false

  func run() async throws {
    try await which.act(client, one: "stop_runner", all: "stop_all", options: ["force": .bool(force)], done: "stopped")
  }
}

/// One runner by its name, or `--all`.
struct WhichRunners: ParsableArguments {
  @Argument(help: "The runner name.", completion: .runnerName) var name: String?
  @Flag(help: "All runners.") var all = false
  @Flag(help: "Exit with 0 even if a node cannot be reached, and its runners are skipped.") var allowPartial = false

  func validate() throws {
    if name != nil && all { throw ValidationError("name a runner or pass --all, not both") }
    if name == nil && !all { throw ValidationError("name a runner, or pass --all") }
  }

  /// Calls the method for one runner or for all, and prints each outcome.
  /// - Parameter done: the verb printed for each success, such as "started".
  func act(_ client: ClientOptions, one: String, all: String, options: JSONObject = [:], done: String) async throws {
    let node = try NodeConnection.open(client)
    let params = JSONObject(members: (name.map { [("actor_id", .string($0))] } ?? []) + options.members)
    let answer = try await node.answer(to: name == nil ? all : one, .object(params))
    let result = answer.result
    // The method for all runners returns `[name, outcome]` pairs; the one for a single runner throws on failure.
    let outcomes: [(name: String, outcome: String)] =
      if let name { [(name, "success")] } else {
        result.elements.filter { $0.elements.count == 2 }.map { ($0.elements[0].cell, $0.elements[1].cell) }
      }
    if client.json { StandardStreams.out(json: result) }
    for (name, outcome) in outcomes {
      if outcome != "success" {
        StandardStreams.error("hero-supervisor: \("\(name): \(outcome)".printableBelow)\n")
      } else if !client.json {
        StandardStreams.out("\(done) \(name)\n")
      }
    }
    let gaps = MissingMembers(answer).gaps(one: "its runners were skipped", several: "their runners were skipped")
    try Shortfall(gaps, isAllowed: allowPartial).check()
    if outcomes.contains(where: { $0.outcome != "success" }) { throw ExitCode(ExitStatus.failed.rawValue) }
  }
}
