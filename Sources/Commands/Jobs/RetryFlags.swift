import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// The retry policy of a job or a runner.
struct RetryFlags: ParsableArguments {
  @Option(help: ArgumentHelp("Retry this many times after a failure, timeout or signal.", valueName: "number"))
  var retries: Int?

  @Option(
    help: ArgumentHelp(
      "The maximum number of attempts per job, including the first. Above 1, it needs --retry-on, here or on the runner.",
      valueName: "number"))
  var maxAttempts: Int?

  @Option(
    help: ArgumentHelp(
      "Retry after these outcomes: failed, timeout, signal, or exit statuses. Empty: only after a lost node.",
      valueName: "outcome,…")
  )
  var retryOn: String?

  @Option(
    help: ArgumentHelp(
      "Replace the backoff: this delay precedes the first retry and doubles up to 5 minutes; a longer one stays constant.",
      valueName: "duration"))
  var backoff: String?

  /// Whether `retry_on` is set only as a consequence of `--retries`.
  var impliesConditions: Bool { retries != nil && retryOn == nil }

  func validate() throws {
    guard let retries else { return }
    if maxAttempts != nil { throw ValidationError("pass either --retries or --max-attempts, not both") }
    guard (0..<JobOptions.attempts.upperBound).contains(retries) else {
      throw ValidationError("--retries: expected 0 to \(JobOptions.attempts.upperBound - 1), got \(retries)")
    }
  }

  /// The fields of the API that `--retries` and `retries:` stand for.
  static func fields(retries: Int) -> JSONObject {
    ["max_attempts": .int(Int64(retries + 1)), "retry_on": ["failed", "timeout", "signal"]]
  }

  /// Warns if `--retries` replaces the conditions that are stored for a definition, or else those of a job's runner.
  func warnIfReplacing(_ stored: JSON?, of owner: String, job: JSONObject? = nil, on node: NodeConnection) async {
    guard impliesConditions else { return }
    let warnings = await node.settingWarnings { finder in
      guard stored?.isNull == false else { return [job.flatMap(finder.replacedConditions)].compactMap(\.self) }
      return [finder.replacedConditions(stored, of: owner, by: Self.fields(retries: 0)["retry_on"])].compactMap(\.self)
    }
    StandardStreams.warn(warnings)
  }

  /// Adds a field for each option that was given.
  func add(to fields: inout JSONObject) throws(CommandFailure) {
    if let retries { for (key, value) in Self.fields(retries: retries).members { fields[key] = value } }
    if let maxAttempts { fields["max_attempts"] = .int(Int64(maxAttempts)) }
    if let retryOn {
      fields["retry_on"] = .array(FlagValue.list(retryOn).map { word in Int64(word).map(JSON.int) ?? .string(word) })
    }
    if let backoff { fields["backoff"] = ["seconds": .double(try FlagValue.seconds("--backoff", backoff))] }
  }
}
