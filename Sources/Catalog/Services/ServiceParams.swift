import ExactText
import JSONRPC
import JobFiles
import JobModel

// Parses and prints a service's fields, for the API, `apply` and its record.

extension Service: Definition {
  /// Those besides `name`.
  package static let fields =
    ServiceProgram.jobFields + [
      "nodes", "node", "count", "directory", "failover", "worker", "worker_runners", "stop_signal", "stop_target",
      "stop_grace", "check", "healthy_after", "resources", "strict",
    ]
  package static let counts = 0...256

  /// - Parameter present: supplies the fields that `changes` omits. A null resets a field.
  init(_ changes: Params, over present: Service? = nil) throws(JSONRPCError) {
    let name: ServiceName = try changes.name("name")
    guard StoredSecret.isName(name.rawValue), name.rawValue.prefix(1).allSatisfy({ $0.isLetter || $0.isNumber }) else {
      throw changes.invalid(
        "name", expected: #"ASCII letters, digits, "_", "." or "-", starting with a letter or digit"#)
    }
    var merged = present?.members ?? JSONObject()
    for member in changes.object.members { merged[member.key] = member.value }
    if !merged.keys.contains("runner") { merged["runner"] = .string(RunnerName.fallback.rawValue) }
    let params = Params(merged, path: changes.path)
    var program = try ServiceProgram(params, name: name)
    try program.validate(params)
    // Whatever the executor, since the check is a shell command too.
    if program.job.rules.strict == nil { program.job = program.job.changingOptions { $0.rules.errexit = true } }
    // A stored script does not stand in the way of scaling or moving.
    if ServiceProgram.fields.contains(where: changes.object.keys.contains) { try program.checkScripts(params) }
    self.init(name: name, current: ServiceRevision(number: 1, program: program))
    try readSettings(params)
    if nodes == .all, pin.node != nil {
      throw .invalidField(params.field("node"), #"is only for a service with nodes "one"; remove one of the two"#)
    }
    statesCount = changes.optional("count") != nil
    demandsStrict = changes.optional("strict") == .bool(true)
    try readFailover(params, isStated: changes.optional("failover") != nil)
    if pin.node != nil { pin.id = .random(in: 1..<1 << 53) }
    if !program.resources.isEmpty { sizedAt = Timestamp.now.milliseconds }
  }

  /// - Parameter isStated: `false` if the value is the stored one, which ends without an error when it no longer applies.
  private mutating func readFailover(_ params: Params, isStated: Bool) throws(JSONRPCError) {
    guard params.optional("failover") != nil else { return }
    let wanted = try params.bool("failover", default: false)
    if hasLocalFiles { failover = wanted }
    guard isStated else { return }
    if wanted, !isFloating {
      let other = nodes == .all ? #"nodes "all""# : "a node"
      throw .invalidField(params.field("failover"), "cannot be true for a service with \(other); remove one of the two")
    }
    if !wanted, isMovable {
      throw .invalidField(
        params.field("failover"), "cannot be false for a service without a directory; give it a directory or a node")
    }
  }

  /// Reads the fields that can change without a new revision.
  mutating func readSettings(_ params: Params) throws(JSONRPCError) {
    if let given: Nodes = try params.choice("nodes") { nodes = given }
    if let given = try params.optionalInt("count", in: Self.counts) { count = given }
    pin.node = try params.optionalName("node")
    if let seconds = try params.seconds("healthy_after", in: 0...3600) { healthyAfterSeconds = seconds }
  }

  var key: ExactText { ExactText(name.rawValue) }
  var runners: [RunnerName] { [runner] + current.program.workerRunners }
  var definition: JSON {
    var object = members
    // So that a diff shows when a service of an earlier release becomes strict.
    if !current.program.job.rules.errexit { object["strict"] = false }
    if let release = current.program.release { object["release"] = .string(release.id) }
    return .object(object)
  }

  /// Whether `service.create` with another definition asks for nothing else. It may predate the defaults.
  func isRepeated(by other: Service) -> Bool {
    func text(_ service: Service) -> [UInt8] {
      var object = service.members
      object["strict"] = nil
      if other.failover == nil { object["failover"] = nil }
      return JSON.object(object).serialized()
    }
    return text(self) == text(other) && !other.changesShell(of: self)
  }

  /// Whether this definition asks for another shell than a stored service has.
  func changesShell(of present: Service) -> Bool {
    let rules = present.current.program.job.rules
    return current.program.job.rules.contradicts(rules) || demandsStrict && !rules.errexit
  }

  /// The fields of `service.create`, except the name.
  package var members: JSONObject {
    var object = current.program.members
    object["nodes"] = .string(nodes.rawValue)
    object["count"] = .int(Int64(count))
    if let node = pin.node { object["node"] = .string(node.rawValue) }
    if hasLocalFiles, failover == true { object["failover"] = true }
    if healthyAfterSeconds > 0 { object["healthy_after"] = .double(healthyAfterSeconds) }
    return object
  }
}

extension ServiceProgram {
  /// The fields whose change replaces the copies.
  package static let fields = Service.fields.filter {
    !["nodes", "node", "failover", "count", "healthy_after"].contains($0)
  }
  static let jobFields = ["runner", "executor", "payload", "args", "env_vars", "secret_env"]
  /// A record holds up to three programs.
  private static let maximumBytes = 15_360
  private static let maximumWorkerRunners = 100

  init(_ params: Params, name: ServiceName) throws(JSONRPCError) {
    var given: JSONObject = ["id": .string(name.rawValue)]
    for field in Self.jobFields { given[field] = params.optional(field) }
    self.init(job: try Params(given.withJobDefaults(caller: "service:\(name)"), path: params.path).asJob())
    if try !params.bool("strict", default: true) { job = job.changingOptions { $0.rules.strict = false } }
    directory = try params.optionalString("directory")
    if let given = try params.resources() { resources = given }
    isWorker = try params.bool("worker", default: false)
    let further: [RunnerName]? = try params.list(
      "worker_runners", count: 0...Self.maximumWorkerRunners,
      expected: "an array of at most \(Self.maximumWorkerRunners) runner names"
    ) { $0.stringValue.flatMap { try? RunnerName($0) } }
    workerRunners = Set(further ?? []).subtracting([job.runner]).sorted()
    if let seconds = try params.seconds("stop_grace", in: 0...86_400) { stopGraceSeconds = seconds }
    if let signal = try ServiceSignal(params, "stop_signal", among: ServiceSignal.stopping) {
      stopSignal = signal.number
    }
    if let given: StopTarget = try params.choice("stop_target") { stopTarget = given }
    if let command = params.optional("check")?.stringValue {
      check = Check(command: command)
    } else if params.optional("check") != nil {
      check = try Check(params.params("check"))
    }
  }

  /// Applies the rules for new definitions, which must not keep a stored one from loading.
  fileprivate func validate(_ params: Params) throws(JSONRPCError) {
    let size = JSON.object(members).serialized().count
    guard size <= Self.maximumBytes else {
      throw .invalidField(
        params.field("payload"),
        "and the other fields take \(size) bytes, but the limit is \(Self.maximumBytes); put a long script into a file")
    }
    if job.executor == .shell, job.payload.allSatisfy(\.isWhitespace) {
      throw params.invalid("payload", expected: "a command")
    }
    if !isWorker, !workerRunners.isEmpty {
      throw .invalidField(
        params.field("worker_runners"), "is only for a worker service; set worker, or remove the runners")
    }
    if let directory, directory.utf8.first != UInt8(ascii: "/") || directory.utf8.contains(0) {
      throw params.invalid("directory", expected: "an absolute path")
    }
    if let command = check?.command, command.allSatisfy(\.isWhitespace) || command.utf8.contains(0) {
      throw params.invalid("check", expected: "a shell command")
    }
    if params.optional("check")?.objectValue != nil {
      try params.params("check").refuseOthers(than: ["command", "interval", "timeout", "start_period"])
    }
    for (name, value) in job.environment where value.utf8.contains(0) {
      throw params.invalid("env_vars.\(name.rawValue)", expected: "a string without NUL")
    }
  }

  fileprivate func checkScripts(_ params: Params) throws(JSONRPCError) {
    guard job.rules.errexit else { return }
    if job.executor == .shell { try params.checkScript("payload") }
    try params.checkScript("check")
    if params.optional("check")?.objectValue != nil { try params.params("check").checkScript("command") }
  }

  /// Compares by bytes. A program of an earlier release equals its repetition, so that an upgrade restarts nothing.
  func isSame(as other: Self) -> Bool {
    func text(_ program: Self) -> [UInt8] {
      var object = program.members
      object["strict"] = nil
      return JSON.object(object).serialized()
    }
    return release?.id == other.release?.id && text(self) == text(other) && !job.rules.contradicts(other.job.rules)
  }

  var members: JSONObject {
    var object: JSONObject = [
      "runner": .string(job.runner.rawValue), "executor": .string(job.executor.rawValue),
      "payload": .string(job.payload), "env_vars": JSON.environment(job.environment),
    ]
    for member in job.attachments.members { object[member.key] = member.value }
    if let directory { object["directory"] = .string(directory) }
    object["worker"] = .bool(isWorker)
    if !workerRunners.isEmpty { object["worker_runners"] = JSON(strings: workerRunners.map(\.rawValue)) }
    for signal in ServiceSignal.stopping where signal.number == stopSignal {
      object["stop_signal"] = .string(signal.name)
    }
    if stopTarget != .all { object["stop_target"] = .string(stopTarget.rawValue) }
    object["stop_grace"] = .double(stopGraceSeconds)
    if !resources.isEmpty { object["resources"] = resources.json }
    if let check { object["check"] = check.json }
    if job.rules.strict == false { object["strict"] = false }
    return object
  }
}

extension ServiceProgram.Check {
  fileprivate init(_ params: Params) throws(JSONRPCError) {
    self.init(command: try params.string("command"))
    if let seconds = try params.seconds("interval", in: 0.1...86_400) { intervalSeconds = seconds }
    if let seconds = try params.seconds("timeout", in: 0.1...86_400) { timeoutSeconds = seconds }
    if let seconds = try params.seconds("start_period", in: 0...86_400) { startPeriodSeconds = seconds }
  }

  fileprivate var json: JSON {
    [
      "command": .string(command), "interval": .double(intervalSeconds), "timeout": .double(timeoutSeconds),
      "start_period": .double(startPeriodSeconds),
    ]
  }
}
