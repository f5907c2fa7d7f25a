import ArgumentParser
import JSONRPC
import NodeSettings
import Supervisor
import Terminal

/// The filters that `job list`, `job count`, `job stop`, `job delete` and `job retry` have in common.
struct JobFilter: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Only jobs in these states: created, queued, running, completed, failed or timeout.", valueName: "status,…"),
    completion: .list(JobStatus.allCases.map(\.rawValue)))
  var status: String?

  @Option(name: .shortAndLong, help: "Only jobs of this runner.", completion: .runnerName) var runner: String?
  @Option(help: "Only jobs of this caller.") var caller: String?
  @Option(help: "Only jobs of this context.") var context: String?
  @Option(help: .hidden) private var callerID: String?
  @Option(help: .hidden) private var contextID: String?

  @Option(
    help: ArgumentHelp("Only jobs older than this, such as 90s, 1h or 7d.", valueName: "duration"))
  var olderThan: String?

  @Option(help: "Only jobs with at least this many attempts.") var minAttempts: Int?

  @Option(
    help: ArgumentHelp(
      "Only jobs whose id, payload, error or run's NAME=VALUE contains this (case-sensitive).", valueName: "text"))
  var search: String?
  @Option(
    help: ArgumentHelp(
      "Only jobs created since this time or this recently, such as 12h or \"2027-01-05 09:00\".", valueName: "time"))
  var since: String?
  @Option(help: ArgumentHelp("Only jobs that ended since this time or this recently.", valueName: "time"))
  var endedSince: String?
  @Option(
    name: .customLong("node"),
    help: ArgumentHelp("Only jobs whose latest attempt ran on this node or worker.", valueName: "name"),
    completion: .nodeName)
  var site: String?

  /// Whether no filter is set, so that every job matches.
  var isEmpty: Bool {
    minAttempts == nil
      && [status, runner, caller, context, olderThan, search, since, endedSince, site].allSatisfy { $0 == nil }
  }

  /// The states of `--status`, in the order of a job's life; none without it.
  var statuses: [JobStatus] {
    let words = status.map(FlagValue.list) ?? []
    return JobStatus.allCases.filter { words.contains($0.rawValue) }
  }

  mutating func validate() throws {
    (caller, context) = (callerID.take() ?? caller, contextID.take() ?? context)
    let (given, words) = (status.map(FlagValue.list), JobStatus.allCases.map(\.rawValue))
    if let unknown = given?.isEmpty == true ? status : given?.first(where: { !words.contains($0) }) {
      let hint = didYouMean(unknown, among: words)
      throw ValidationError("--status: unknown status \(quoted(unknown)); \(hint ?? words.joined(separator: ", "))")
    }
    if let search, !(1...1024).contains(search.utf8.count) { throw ValidationError("--search takes 1 to 1024 bytes") }
    if let olderThan, TimeSpan(argument: olderThan)?.milliseconds == nil {
      throw ValidationError("--older-than: expected \(TimeSpan.expectation), got \(quoted(olderThan))")
    }
  }

  /// The times of `--since` and `--ended-since`.
  struct Window {
    var created: Timestamp?
    var ended: Timestamp?
  }

  /// Reads the times, and echoes a local one in UTC.
  func window() throws(CommandFailure) -> Window {
    Window(
      created: try FlagValue.pastTime("--since", since), ended: try FlagValue.pastTime("--ended-since", endedSince))
  }

  /// Returns the `filter` of a bulk method. Several states are a list, which `jobs.query` does not take.
  func query(in window: Window, now: Timestamp = .now) -> JSONObject {
    var query = JSONObject()
    let states = statuses.map { JSON.string($0.rawValue) }
    if !states.isEmpty { query["status"] = states.count == 1 ? states[0] : .array(states) }
    let texts = [
      ("runner", runner), ("caller_id", caller), ("context_id", context), ("search", search), ("ran_on", site),
    ]
    for case (let key, let value?) in texts { query[key] = .string(value) }
    if let minAttempts { query["min_attempts"] = .int(Int64(minAttempts)) }
    if let start = window.created { query["created_from"] = .string("\(start)") }
    if let start = window.ended { query["ended_from"] = .string("\(start)") }
    if let age = olderThan.flatMap(TimeSpan.init(argument:))?.milliseconds {
      query["created_before"] = .string("\(Timestamp(milliseconds: now.milliseconds - age))")
    }
    return query
  }

  /// Tells one who asks for failed jobs about those that timed out. It reads one short page.
  func noteTimeouts(beside query: JSONObject, on node: NodeConnection) async {
    guard statuses.contains(.failed), !statuses.contains(.timeout) else { return }
    var query = query
    (query["status"], query["fields"], query["limit"]) = ("timeout", ["status"], 100)
    guard let page = await node.lookUp("jobs.query", .object(query)), let count = page["jobs"]?.elements.count,
      count > 0
    else { return }
    let number = page["next"]?.stringValue == nil ? "\(count)" : "at least \(count)"
    let list = (statuses + [.timeout]).map(\.rawValue).joined(separator: ",")
    StandardStreams.error("note: \(number) more timed out; --status \(list) includes them\n")
  }

  /// The most pages that `noteOlderFailures` reads for a state. No index has the times at which jobs ended.
  private static let pagesForNote = 10

  /// Tells one who selects failures with `--since` about those that were created earlier, but ended since then.
  /// - Parameter states: those that the command selects.
  func noteOlderFailures(in window: Window, states: [JobStatus], on node: NodeConnection) async {
    guard let start = window.created, window.ended == nil else { return }
    var query = query(in: Window(ended: start))
    let bound = query["created_before"]?.stringValue.flatMap { Timestamp(rfc3339: $0) }
    (query["created_before"], query["fields"], query["limit"]) = (.string("\(min(start, bound ?? start))"), [], 1000)
    var (count, isComplete) = (0, true)
    for state in states where state == .failed || state == .timeout {
      var (params, pages) = (query, 0)
      params["status"] = .string(state.rawValue)
      repeat {
        guard let page = await node.lookUp("jobs.query", .object(params)) else {
          if pages == 0, count == 0 { return }
          isComplete = false
          break
        }
        count += page["jobs"]?.elements.count ?? 0
        (params["cursor"], pages) = (page["next"], pages + 1)
      } while params["cursor"]?.stringValue != nil && pages < Self.pagesForNote
      if params["cursor"]?.stringValue != nil { isComplete = false }
    }
    guard count > 0 || !isComplete else { return }
    let jobs = count == 0 ? "any older jobs" : (isComplete ? "" : "at least ") + counted(count, "older job")
    StandardStreams.error("note: --since leaves out \(jobs) that failed in that time; use --ended-since instead\n")
  }
}
