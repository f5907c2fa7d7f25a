import ArgumentParser
import JSONRPC
import SupervisorClient
import Terminal

/// `hero-supervisor status`: what needs attention, as the dashboard lists it.
struct StatusCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "status", abstract: "Show what needs attention.",
    discussion: """
      Lists what the dashboard shows under Problems, the worst first: nodes that are
      down, failing services, schedules whose last run failed, jobs that cannot run.
      Each item names the command that tells more. Notes, such as a runner that was
      just stopped, follow the list and do not change the exit status.

      EXAMPLES
        hero-supervisor status
        hero-supervisor status --json | jq -r '.items[].text'

      EXIT STATUS
        0 nothing needs attention
        1 something does
        3 no node could be reached
        4 the node rejected the request
      """)

  @OptionGroup var client: ClientOptions
  /// Taken only to name the right commands, since `systemctl status` takes a name.
  @Argument(help: .private) var names: [String] = []

  func run() async throws {
    if let name = names.first {
      let commands = ["service show", "schedule show", "job show", "runner status"]
      throw CommandFailure.usage(
        "status takes no name, got \(quoted(name)); to see one thing, use one of these:",
        hints: commands.map { Self.command($0, name) })
    }
    let answer = try await NodeConnection.open(client, reportsOutages: true).answer(to: "cluster.attention", .array([]))
    guard let items = answer.result["items"]?.arrayValue else {
      throw CommandFailure.unexpected("cluster.attention", answer.result)
    }
    if client.json { StandardStreams.out(json: answer.result) } else { StandardStreams.out(Self.text(answer.result)) }
    MissingMembers(answer).warn(one: "the list may be incomplete", several: "the list may be incomplete")
    if !items.isEmpty { throw ExitCode(ExitStatus.failed.rawValue) }
  }

  private static func text(_ result: JSON) -> String {
    func block(_ item: JSON, as label: String? = nil) -> String {
      describe(item, as: label) + nextCommands(for: item).map { "  see: \($0.printable())\n" }.joined()
    }
    var blocks = (result["items"]?.elements ?? []).map { block($0) }
    if blocks.isEmpty {
      blocks = ["Nothing \(result["restricted"] == true ? "that this key can see " : "")needs attention.\n"]
    }
    if let omitted = result["omitted"]?.intValue, omitted > 0 { blocks.append("and \(omitted) more\n") }
    blocks += (result["notes"]?.elements ?? []).map { block($0, as: "note") }
    return blocks.joined(separator: "\n")
  }

  /// Returns an item's headline and detail as lines.
  static func describe(_ item: JSON, as label: String? = nil) -> String {
    let age = item["since"]?.stringValue == nil ? "" : " (\(ShortTime.since(item["since"])) ago)"
    let detail = item["detail"]?.stringValue ?? ""
    return "\(label ?? item[cell: "severity"]): \(item[cell: "text"])\(age)".printable() + "\n"
      + (detail.isEmpty ? "" : "  \(detail.printableBelow)\n")
  }

  private static func nextCommands(for item: JSON) -> [String] {
    let name = item["see"]?["name"]?.stringValue
    return switch item["see"]?["type"]?.stringValue {
    case "job" where item["kind"] == "last_run_failed": [command("job show", name), command("job logs", name)]
    case "job": [command("job show", name)]
    case "schedule": [command("schedule show", name)]
    case "service": [command("service show", name)]
    case "runner": [command("runner status", name)]
    case "failures": [command("job overview --runner=\(shellWord(name ?? ""))")]
    case "webhook": [command("webhook list")]
    case "node": [command("cluster members")]
    default: [command("cluster status")]
    }
  }

  private static func command(_ words: String, _ name: String? = nil) -> String {
    guard let name else { return "hero-supervisor \(words)" }
    return "hero-supervisor \(words) \(name.utf8.first == UInt8(ascii: "-") ? "-- " : "")\(shellWord(name))"
  }
}
