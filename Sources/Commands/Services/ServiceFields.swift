import ArgumentParser
import JSONRPC
import Terminal

/// The options that `service create` and `service update` share.
struct ServiceFields: ParsableArguments {
  @Argument(help: "The command or script for the executor; - reads it from standard input.") var command: String?
  @Option(help: "Read the command from a file.", completion: .file()) var file: String?
  @Option(
    help: "Run on one node, or on all that match the runner's labels. (default: one)",
    completion: .list(["one", "all"]))
  var nodes: String?
  @Option(help: ArgumentHelp("Keep the service on this node.", valueName: "name"), completion: .nodeName) var node:
    String?
  @Flag(help: "Keep the service on the node where it runs.") var pin = false
  @Option(help: "The number of copies on each node. (default: 1)") var count: Int?
  @Flag(inversion: .prefixedNo, help: "Give each copy an endpoint and a key for the runner's jobs.") var worker: Bool?
  @Option(
    help: ArgumentHelp("A further runner for that key. Repeatable; replaces the list.", valueName: "name"),
    completion: .runnerName)
  var workerRunner: [String] = []
  @Option(name: .shortAndLong, help: "The executor. (default: shell)", completion: .executorName) var executor: String?
  @Flag(
    inversion: .prefixedNo,
    help: "Run the command and the check under bash, and end them at the first failure. (default: --strict)")
  var strict: Bool?
  @Option(parsing: .unconditionalSingleValue, help: ArgumentHelp("Pass an argument. Repeatable.", valueName: "value"))
  var arg: [String] = []
  @Option(help: ArgumentHelp("Set an environment variable. Repeatable.", valueName: "name=value")) var env: [String] =
    []
  @Option(help: ArgumentHelp("Set a variable to one of the runner's secrets. Repeatable.", valueName: "var=name"))
  var secretEnv: [String] = []
  @Option(help: ArgumentHelp("The absolute working directory on the nodes.", valueName: "path")) var directory: String?
  @Flag(inversion: .prefixedNo, help: "Let a service with a directory start on another node, without its files.")
  var failover: Bool?
  @Option(help: ArgumentHelp("The signal that stops a copy. (default: TERM)", valueName: "name")) var stopSignal:
    String?
  @Option(
    help: ArgumentHelp("Send it to all processes, or only to the main one. (default: all)", valueName: "all|main"),
    completion: .list(["all", "main"]))
  var stopTarget: String?
  @Option(help: ArgumentHelp("The time from that signal until SIGKILL. (default: 10s)", valueName: "time"))
  var stopGrace: TimeSpan?
  @Option(help: ArgumentHelp("A shell command; three failures in a row restart the copy.", valueName: "command"))
  var check: String?
  @Option(help: ArgumentHelp("The time between checks. (default: 10s)", valueName: "time")) var checkInterval: TimeSpan?
  @Option(help: ArgumentHelp("The time limit of a check. (default: 5s)", valueName: "time")) var checkTimeout: TimeSpan?
  @Option(help: ArgumentHelp("How long a new copy may fail its check. (default: 30s)", valueName: "time"))
  var checkStartPeriod: TimeSpan?
  @Option(
    help: ArgumentHelp(
      "How long a new copy must stay healthy before the next is replaced. (default: 0s)", valueName: "time"))
  var healthyAfter: TimeSpan?
  @OptionGroup var resources: ResourceFlags

  func validate() throws {
    if command != nil, file != nil { throw ValidationError("pass the command as an argument or with --file, not both") }
    if pin, node != nil { throw ValidationError("pass either --node or --pin, not both") }
    if pin, failover == true { throw ValidationError("pass either --pin or --failover, not both") }
    if pin, nodes == "all" { throw ValidationError("--pin is only for a service with --nodes one") }
  }

  /// Returns a field for each option that was given. Variables and the check are merged with those of `present`.
  func changes(to present: JSONObject) throws(CommandFailure) -> JSONObject {
    var params = JSONObject()
    let texts: [(String, String?)] = [
      ("payload", command), ("nodes", nodes), ("executor", executor), ("directory", directory),
      ("stop_signal", stopSignal), ("stop_target", stopTarget), ("node", node),
    ]
    for case (let field, let text?) in texts { params[field] = .string(text) }
    if file != nil || command == "-" {
      let reader = executor ?? present["executor"]?.stringValue ?? "shell"
      params["payload"] = .string(try PayloadFile.read(file, executor: reader))
    }
    if let count { params["count"] = .int(Int64(count)) }
    if let failover { params["failover"] = .bool(failover) }
    if let strict { params["strict"] = .bool(strict) }
    if let worker { params["worker"] = .bool(worker) }
    if !workerRunner.isEmpty { params["worker_runners"] = JSON(strings: workerRunner) }
    if let stopGrace { params["stop_grace"] = .double(stopGrace.seconds) }
    if let healthyAfter { params["healthy_after"] = .double(healthyAfter.seconds) }
    if !arg.isEmpty { params["args"] = .array(arg.map { JSON.string($0) }) }
    if !env.isEmpty {
      params["env_vars"] = .object(try JobFlags.variables(env, over: present["env_vars"]?.objectValue ?? [:]))
    }
    if !secretEnv.isEmpty {
      params["secret_env"] = present["secret_env"]
      try params.add(secretEnv, to: "secret_env", flag: "--secret-env", form: "VAR=NAME")
    }
    try resources.add(to: &params, over: present["resources"])
    try addCheck(to: &params, over: present["check"]?.objectValue ?? [:])
    return params
  }

  private func addCheck(to params: inout JSONObject, over present: JSONObject) throws(CommandFailure) {
    let times: [(String, TimeSpan?)] = [
      ("interval", checkInterval), ("timeout", checkTimeout), ("start_period", checkStartPeriod),
    ]
    guard check != nil || times.contains(where: { $0.1 != nil }) else { return }
    var merged = present
    if let check { merged["command"] = .string(check) }
    if merged.isEmpty { throw .usage("the interval, timeout and start period of a check require --check") }
    for case (let field, let time?) in times { merged[field] = .double(time.seconds) }
    params["check"] = .object(merged)
  }
}
