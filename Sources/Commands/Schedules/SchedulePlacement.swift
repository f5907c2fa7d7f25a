import JSONRPC
import Supervisor
import Terminal

/// Tells the author of a schedule on which machines of a cluster it may run, since cron's habit is "this one".
enum SchedulePlacement {
  private static let timeout = Duration.seconds(2)
  private static let namedNodes = 8

  /// Prints a line on stderr for each runner. The schedules exist by now, so a failed lookup only ends the report.
  static func report(runners: [String] = [], templates: [String] = [], _ client: ClientOptions) async {
    guard !runners.isEmpty || !templates.isEmpty, !client.json, let node = try? NodeConnection.open(client).silent,
      let members = try? await node.call("cluster.members", .array([]), timeout: timeout).elements,
      members.contains(where: { $0["address"]?.stringValue?.isEmpty == false })
    else { return }
    var runners = runners
    for name in Set(templates) {
      guard let template = try? await node.call("template.get", ["name": .string(name)], timeout: timeout) else {
        return
      }
      runners += template["runners"]?.elements.map(\.cell) ?? []
    }
    for runner in Set(runners).sorted() {
      guard let settings = try? await node.call("runner.get", ["name": .string(runner)], timeout: timeout) else {
        return
      }
      if members.count == 1, settings["workers"] != "remote", settings["require"]?.elements.isEmpty != false {
        continue
      }
      StandardStreams.error("note: schedules of runner \(runner) \(place(settings, members))\n")
    }
  }

  private static func place(_ settings: JSON, _ members: [JSON]) -> String {
    if settings["workers"] == "remote" { return "run on its remote workers" }
    let terms = (settings["require"]?.elements ?? []).compactMap { NodeTerm($0.cell) }
    let fitting = members.filter { member in
      let labels = NodeLabels(member["labels"]?.elements.map(\.cell) ?? [])
      return terms.allSatisfy { $0.isMet(by: labels) }
    }
    let names = listing(fitting.map { $0[cell: "name"] }, atMost: namedNodes)
    if terms.isEmpty { return "may run on any node (\(names)); to pin them, have the runner require node=NAME" }
    let required = terms.map(\.text).joined(separator: ", ")
    return fitting.isEmpty ? "cannot run: no node matches \(required)" : "run only on \(names) (require \(required))"
  }
}
