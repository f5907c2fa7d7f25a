import ArgumentParser
import JSONRPC
import Terminal

/// The retry policy of a job or a runner.
struct RetryFlags: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The maximum number of attempts per job, including the first. Failures are retried only with --retry-on.",
      valueName: "number"))
  var maxAttempts: Int?

  @Option(
    help: ArgumentHelp("Retry after these outcomes: failed, timeout, signal, or exit statuses.", valueName: "outcome,…")
  )
  var retryOn: String?

  @Option(
    help: ArgumentHelp(
      "Replace the backoff: this delay precedes the first retry and doubles up to 5 minutes; a longer one stays constant.",
      valueName: "duration"))
  var backoff: String?

  var isEmpty: Bool { maxAttempts == nil && retryOn == nil && backoff == nil }

  static func fields(retries: Int) -> JSONObject {
    ["max_attempts": .int(Int64(retries + 1)), "retry_on": ["failed", "timeout", "signal"]]
  }

  /// Adds a field for each option that was given.
  func add(to fields: inout JSONObject) throws(CommandFailure) {
    if let maxAttempts { fields["max_attempts"] = .int(Int64(maxAttempts)) }
    if let retryOn {
      fields["retry_on"] = .array(FlagValue.list(retryOn).map { word in Int64(word).map(JSON.int) ?? .string(word) })
    }
    if let backoff { fields["backoff"] = ["seconds": .double(try FlagValue.seconds("--backoff", backoff))] }
  }
}
