import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor events`: what happens to the jobs of the whole cluster.
struct EventsCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "events", abstract: "Show or follow job events.",
    discussion: """
      Fails over to another node when one is lost. The events of an unreachable node
      arrive when it returns; a line on standard error names it. The second
      column is the executing node for job.started, and otherwise the queue's owner.

      EXAMPLES
        hero-supervisor events
        hero-supervisor events --follow --kind job.failed
        hero-supervisor events --follow --json | jq -r .reason
      """)

  @OptionGroup var client: ClientOptions
  @Flag(name: .shortAndLong, help: "Keep printing new events.") var follow = false
  @Option(name: .shortAndLong, help: "Only events of this runner.", completion: .runnerName) var runner: String?
  @Option(help: "Only events of this job.", completion: .jobID) var job: String?
  @Option(
    help: "Only events of this kind, such as job.failed; may be repeated.",
    completion: .list(
      ["created", "queued", "started", "requeued", "completed", "failed", "timeout"].map { "job.\($0)" }))
  var kind: [String] = []
  @Option(name: .shortAndLong, help: ArgumentHelp("How many past events to print.", valueName: "events")) var limit = 20
  @OptionGroup var partial: PartialFlag

  func validate() throws {
    if !(1...1000).contains(limit) { throw ValidationError("--limit must be 1-1000, got \(limit)") }
  }

  func run() async throws {
    let node = try NodeConnection.open(client)
    var cursor: JSON?
    var previousGaps: [JSON] = []
    repeat {
      let page = try await node.call("events.list", query(after: cursor))
      let events = page["events"]?.elements ?? []
      for event in cursor == nil ? events.suffix(limit) : events[...] {
        StandardStreams.out(client.json ? event.text + "\n" : Self.line(event))
      }
      let gaps = page["gaps"]?.elements ?? []
      if gaps != previousGaps, !gaps.isEmpty {
        let gap = "events are missing from \(gaps.map(\.cell).joined(separator: ", "))"
        try Shortfall([gap], isAllowed: follow || partial.allowPartial).check()
      }
      (cursor, previousGaps) = (page["cursor"], gaps)
    } while follow
  }

  private func query(after cursor: JSON?) -> JSON {
    var members: [(String, JSON)] = [("limit", .int(Int64(cursor == nil ? limit : 1000)))]
    if let cursor { members += [("after", cursor), ("wait_seconds", 10)] }
    if let runner { members.append(("runner", .string(runner))) }
    if let job { members.append(("job", .string(job))) }
    if !kind.isEmpty { members.append(("kinds", .array(kind.map(JSON.string)))) }
    return .object(JSONObject(members: members))
  }

  /// Formats an event as one line, such as
  /// `2026-12-21T03:04:05.678Z  n1  job.failed  backup-1 on nightly, attempt 2: exit status 1`
  static func line(_ event: JSON) -> String {
    let attempt = event["attempt"]?.intValue.flatMap { $0 > 1 ? ", attempt \($0)" : nil } ?? ""
    let who = event["by"]?.stringValue.map { " by \($0)" } ?? ""
    let reason = event["reason"]?.stringValue.map { ": \($0)" } ?? ""
    let start = event.cells("at", "node", "event").joined(separator: "  ")
    return "\(start)  \(event[cell: "job"]) on \(event[cell: "runner"])\(attempt)\(who)\(reason)\n"
  }
}
