import ArgumentParser
import JSONRPC
import NodeSettings
import Supervisor
import Terminal

/// The filters that `job list`, `job stop`, `job delete` and `job retry` have in common.
struct JobFilter: ParsableArguments {
  @Option(
    help: "Only jobs in this state: created, queued, running, completed, failed or timeout.",
    completion: .list(JobStatus.allCases.map(\.rawValue)))
  var status: String?

  @Option(name: .shortAndLong, help: "Only jobs of this runner.", completion: .runnerName) var runner: String?
  @Option(name: [.customLong("caller"), .customLong("caller-id")], help: "Only jobs of this caller.")
  var callerID: String?
  @Option(name: [.customLong("context"), .customLong("context-id")], help: "Only jobs of this context.")
  var contextID: String?

  @Option(
    help: ArgumentHelp("Only jobs older than this, such as 90s, 1h or 7d.", valueName: "duration"))
  var olderThan: String?

  @Option(help: "Only jobs with at least this many attempts.") var minAttempts: Int?

  /// Whether no filter is set, so that every job matches.
  var isEmpty: Bool { minAttempts == nil && [status, runner, callerID, contextID, olderThan].allSatisfy { $0 == nil } }

  func validate() throws {
    if let status, JobStatus(rawValue: status) == nil {
      let words = JobStatus.allCases.map(\.rawValue)
      let hint = didYouMean(status, among: words)
      throw ValidationError("--status: unknown status \(quoted(status)); \(hint ?? words.joined(separator: ", "))")
    }
    if let olderThan, TimeSpan(argument: olderThan)?.milliseconds == nil {
      throw ValidationError("--older-than: expected \(TimeSpan.expectation), got \(quoted(olderThan))")
    }
  }

  /// Returns the equivalent `jobs.query` parameters. `--older-than` counts back from `now`.
  func query(now: Timestamp = .now) -> JSONObject {
    var query = JSONObject()
    for (key, value) in [("status", status), ("runner", runner), ("caller_id", callerID), ("context_id", contextID)] {
      if let value { query[key] = .string(value) }
    }
    if let minAttempts { query["min_attempts"] = .int(Int64(minAttempts)) }
    if let age = olderThan.flatMap(TimeSpan.init(argument:))?.milliseconds {
      query["created_before"] = .string("\(Timestamp(milliseconds: now.milliseconds - age))")
    }
    return query
  }
}
