import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// The settings of a runner, as `runner register` and `runner set` take them.
struct RunnerOptions: ParsableArguments {
  @Option(help: "The maximum number of concurrent jobs.") var concurrency: Int?
  @Option(help: ArgumentHelp("The allowed executors.", valueName: "name,…")) var executors: String?
  @Option(help: ArgumentHelp("What to do with the jobs of a failed node: requeue, fail.", valueName: "policy"))
  var onNodeLoss: String?
  @OptionGroup var retry: RetryFlags
  @Option(help: ArgumentHelp("The timeout of jobs that set none; 0 or none means unlimited.", valueName: "duration"))
  var defaultTimeout: String?
  @Option(
    help: ArgumentHelp(
      "Where jobs run: local (on the owner), cluster (on all nodes), remote (on workers) or both (remote and local).",
      valueName: "mode"))
  var workers: String?
  @Option(help: ArgumentHelp("The duration of a remote worker's lease on a job.", valueName: "duration"))
  var lease: String?
  @Option(help: ArgumentHelp("The maximum start rate, such as 10/1m.", valueName: "number/time"))
  var rate: String?
  @Option(
    help: ArgumentHelp("Place it only on a node with these labels, such as gpu,arch=arm64,!spot.", valueName: "label,…")
  )
  var require: String?
  @Option(help: ArgumentHelp("Prefer a node with these labels.", valueName: "label,…")) var prefer: String?
  @OptionGroup var resources: ResourceFlags
  @Option(
    help: ArgumentHelp(
      "The most that a job may ask for, such as cpus=16; 0 removes it. Repeatable. (default: --resource, or no limit without it)",
      valueName: "name=amount"))
  var maxResource: [String] = []

  func validate() throws {
    guard let rate, FlagValue.rate(rate) == nil else { return }
    throw ValidationError("--rate: expected \(StartRate.expectation), got \(quoted(rate))")
  }

  /// Warns one who declares resources and may expect that to spread the jobs.
  /// - Parameter settings: the result of `runner.get`.
  func noteSingleNode(_ name: String, _ settings: JSON) {
    guard mayExpectSpreading, settings["workers"]?.stringValue == "local",
      settings["resources"]?.objectValue?.isEmpty == false
    else { return }
    let count = settings["concurrency"]?.intValue ?? 1
    StandardStreams.error(
      "note: runner \(name) runs its jobs on one node, \(count) at a time; --workers cluster uses all nodes with room\n"
    )
  }

  private var mayExpectSpreading: Bool { workers == nil && !resources.resource.isEmpty }

  var changesAmounts: Bool { !resources.resource.isEmpty || !maxResource.isEmpty }

  /// - Parameter settings: the result of `runner.get`, whose amounts stay unless an option names them.
  func addAmounts(to params: inout JSONObject, over settings: JSON) throws(CommandFailure) {
    try resources.add(to: &params, over: settings["resources"])
    if maxResource.isEmpty { return }
    params["max_resources"] = settings["max_resources"]
    try params.add(amounts: maxResource, to: "max_resources", flag: "--max-resource")
  }

  /// Adds a field for each option that was given.
  func add(to params: inout JSONObject) throws(CommandFailure) {
    if let concurrency { params["concurrency"] = .int(Int64(concurrency)) }
    if let onNodeLoss { params["on_node_loss"] = .string(onNodeLoss) }
    try retry.add(to: &params)
    try addAmounts(to: &params, over: .null)
    if let defaultTimeout {
      let seconds = TimeoutText.isNone(defaultTimeout) ? 0 : try FlagValue.seconds("--default-timeout", defaultTimeout)
      params["default_timeout_seconds"] = .double(seconds)
    }
    if let workers { params["workers"] = .string(workers) }
    if let lease { params["lease_seconds"] = .double(try FlagValue.seconds("--lease", lease)) }
    for (name, list) in [("executors", executors), ("require", require), ("prefer", prefer)] {
      if let list { params[name] = .array(FlagValue.list(list).map(JSON.string)) }
    }
    if let rate = rate.flatMap(FlagValue.rate) { params["rate"] = rate }
  }
}
