import ArgumentParser
import JSONRPC
import Terminal

/// The settings of a runner, as `runner register` and `runner set` take them.
struct RunnerOptions: ParsableArguments {
  @Option(help: "How many jobs at a time.") var concurrency: Int?
  @Option(help: ArgumentHelp("Which executors it may use.", valueName: "name,…")) var executors: String?
  @Option(help: ArgumentHelp("What to do with the jobs of a failed node: requeue, fail.", valueName: "policy"))
  var onNodeLoss: String?
  @Option(help: "The maximum number of attempts per job.") var maxAttempts: Int?
  @Option(
    help: ArgumentHelp(
      "Retry a job after these outcomes: failed, timeout, signal, exit statuses.", valueName: "outcome,…"))
  var retryOn: String?
  @Option(
    help: ArgumentHelp("The pause before a second attempt; it doubles each time, up to 5 minutes.", valueName: "time"))
  var backoff: TimeSpan?
  @Option(help: ArgumentHelp("For jobs without a timeout of their own; 0 is none.", valueName: "time"))
  var defaultTimeout: TimeSpan?
  @Option(help: ArgumentHelp("Who executes its jobs: local, remote, both.", valueName: "who")) var workers: String?
  @Option(help: ArgumentHelp("The duration of a remote worker's lease on a job.", valueName: "time"))
  var lease: TimeSpan?
  @Option(help: ArgumentHelp("The maximum start rate, such as 10/1m.", valueName: "number/time"))
  var rate: String?
  @Option(
    help: ArgumentHelp("Place it only on a node with these labels, such as gpu,arch=arm64,!spot.", valueName: "label,…")
  )
  var require: String?
  @Option(help: ArgumentHelp("Prefer a node with these labels.", valueName: "label,…")) var prefer: String?

  func validate() throws {
    guard let rate, JobTiming.rate(rate) == nil else { return }
    throw ValidationError("--rate: expected a number and a time, such as 10/1m, got \(quoted(rate))")
  }

  /// Adds a field for each option that was given.
  func add(to params: inout JSONObject) {
    if let concurrency { params["concurrency"] = .int(Int64(concurrency)) }
    if let executors {
      params["executors"] = .array(executors.split(separator: ",").map { .string(String($0)) })
    }
    if let onNodeLoss { params["on_node_loss"] = .string(onNodeLoss) }
    if let maxAttempts { params["max_attempts"] = .int(Int64(maxAttempts)) }
    if let retryOn { params["retry_on"] = JobTiming.conditions(retryOn) }
    if let defaultTimeout { params["default_timeout_seconds"] = .double(defaultTimeout.seconds) }
    if let workers { params["workers"] = .string(workers) }
    if let lease { params["lease_seconds"] = .double(lease.seconds) }
    for (name, labels) in [("require", require), ("prefer", prefer)] {
      if let labels {
        params[name] = .array(labels.utf8.split(separator: UInt8(ascii: ",")).map { .string(String(Substring($0))) })
      }
    }
    if let rate = rate.flatMap(JobTiming.rate) { params["rate"] = rate }
    if let backoff { params["backoff"] = ["seconds": .double(backoff.seconds)] }
  }
}
