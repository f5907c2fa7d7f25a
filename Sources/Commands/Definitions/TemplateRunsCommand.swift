import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor template runs`
struct TemplateRunsCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "runs", abstract: "List a template's runs, newest first.",
    discussion: """
      EXAMPLES
        hero-supervisor template runs report
        hero-supervisor template runs report --param TENANT=acme
        hero-supervisor template runs report --param HERO_DATE=2027-01-05
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The template.", completion: .templateName) var name: String
  @Option(help: ArgumentHelp("Only runs with this value of a parameter; may be repeated.", valueName: "name=value"))
  var param: [String] = []
  @Option(name: .shortAndLong, help: ArgumentHelp("The maximum number of runs, up to 1000.", valueName: "runs"))
  var limit = 50
  @OptionGroup var lists: ListOptions
  @OptionGroup var partial: PartialFlag

  func validate() throws {
    guard (1...1000).contains(limit) else { throw ValidationError("--limit must be from 1 to 1000, got \(limit)") }
  }

  func run() async throws {
    var request: JSONObject = ["name": .string(name), "limit": .int(Int64(limit))]
    if !param.isEmpty { request["params"] = .object(try TemplateCall.values(param)) }
    let answer = try await NodeConnection.open(client).answer(to: "template.runs", .object(request))
    let runs = answer.result["runs"]?.elements ?? []
    if !lists.print(.array(runs), client, name: { $0["id"] }) {
      let rows = runs.map { run -> [String] in
        let values = (run["params"]?.objectValue?.members ?? []).map { "\($0.key)=\($0.value.cell)" }
        return run.cells("id", "status") + [
          run["scheduled_at"]?.stringValue.map { String($0.prefix(10)) } ?? "-", ShortTime.since(run["created_at"]),
          values.isEmpty ? "-" : JobShow.summary(values.joined(separator: " ")),
        ]
      }
      let header = ["RUN", "STATUS", "DATE", "AGE", "PARAMETERS"]
      StandardStreams.out(table: Table(header, rightAligned: ["AGE"], rows: rows).rendered)
    }
    if runs.count == limit {
      StandardStreams.error("showing the newest \(counted(limit, "run")); use --limit for more\n")
    }
    try partial.check(MissingMembers(answer))
  }
}
