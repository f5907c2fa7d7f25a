import ExactText
import JSONRPC
import NodeSettings
import Supervisor
import SupervisorClient
import Terminal

/// Starts a stored template. With only parameters and an id, it calls only `template.run`, so a trigger-only key is enough.
struct TemplateCall {
  let node: NodeConnection
  let run: JobGraph.Run
  private let name: String
  private var request: JSONObject

  init(_ name: String, parameters: [String], id: String?, callerID: String?, _ client: ClientOptions)
    throws(CommandFailure)
  {
    let values = try Self.values(parameters)
    // With an id, the call can be repeated after a lost connection.
    let id = id ?? "\(name):\([UInt8].random(count: 8).hexadecimal)"
    node = try NodeConnection.open(client)
    run = JobGraph.Run(prefix: id, context: nil)
    self.name = name
    request = ["name": .string(name), "params": .object(values), "id": .string(id)]
    if let callerID { request["caller_id"] = .string(callerID) }
  }

  /// Parses the values of `--param`.
  static func values(_ parameters: [String]) throws(CommandFailure) -> JSONObject {
    var values = JSONObject()
    for text in parameters {
      let parts = text.utf8.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
        .map { String(decoding: $0, as: UTF8.self) }
      guard parts.count == 2, !parts[0].isEmpty else {
        throw .usage("--param: expected NAME=VALUE, got \(quoted(text))")
      }
      guard values[parts[0]] == nil else { throw .usage("--param: \(quoted(parts[0])) is given twice") }
      values[parts[0]] = .string(parts[1])
    }
    return values
  }

  /// Adds `--scheduled-at`. A time without a zone keeps its local date.
  mutating func setScheduledTime(_ text: String) throws(CommandFailure) {
    let time: Int64
    do { time = try TimeText(text).time.milliseconds / 1000 } catch {
      throw FlagValue.invalid("--scheduled-at", text, error.expected)
    }
    let offset = TimeText.offset(in: text) ?? TimeText.systemOffset(at: time)
    request["scheduled_at"] = .string(ScheduledTime(time, offset: offset).text)
  }

  /// Adds `--priority`, `--run-at` and `--after`. A resumed run keeps its dependencies, unless they were given.
  mutating func setOptions(_ given: JobFields, resumes: Bool) async throws(CommandFailure) {
    var job = NewJob(id: run.prefix, fields: [:])
    try given.timing.add(to: &job)
    try await NamedDependencies(given, on: node).expand(in: &job)
    if let priority = given.flags.priority { job.fields["priority"] = .int(Int64(priority)) }
    if resumes || given.id != nil && !job.offsets.isEmpty, let root = try? await node.details(ofJob: run.prefix) {
      // The first step waits for no other, so it has the run's conditions.
      let first = root["run"]?["role"] == "closing" ? root["after"]?.strings?.first ?? run.prefix : run.prefix
      if !resumes, let notice = await job.adoptTimes(of: first, on: node) { StandardStreams.error(notice) }
      if resumes, given.timing.after.isEmpty { job.fields["after"] = try await node.existingJob(first)?["after"] }
    }
    for field in RunOptions.fields { request[field] = job.fields[field] }
  }

  /// - Returns: the jobs of the run, without its closing job.
  func start() async throws(CommandFailure) -> JobGroup {
    let members = try await jobs(of: request).map {
      JobGraph.Member(expanded: $0.objectValue ?? [:], step: $0["step"]?.stringValue, in: run)
    }
    return JobGroup(node: node, run: run, mayExist: true, source: .template, members: members)
  }

  /// Deletes the steps that must run again. The run keeps its caller and parameters, unless they were given.
  mutating func prepareToResume(_ choices: Resumption.Choices) async throws(CommandFailure) {
    var resumption = Resumption(node: node, run: run, choices: choices, template: name)
    let declared = try await node.call("template.get", ["name": .string(name)])["params"]?.objectValue?.keys ?? []
    var former = try await node.existingJob(run.prefix)
    if let former {
      try resumption.requireOwn(former)
      resumption.roster = former["after"]?.strings
    } else {
      let query: JSON = ["context_id": .string(run.context), "fields": ["caller_id", "env_vars"], "limit": 1]
      former = try await node.call("jobs.query", query)["jobs"]?.elements.first
    }
    var values = request["params"]?.objectValue ?? [:]
    let omitted = declared.filter { values[$0] == nil }
    // A default may not be what the run had.
    if former == nil, !omitted.isEmpty {
      throw .usage(
        "--resume: no job of \(quoted(run.prefix)) is stored, so its parameters are unknown",
        hints: ["check the id, or pass --param for \(omitted.joined(separator: ", "))"])
    }
    for key in omitted {
      guard let value = former?["env_vars"]?[key]?.stringValue else { continue }
      values[key] = .string(value)
      StandardStreams.error("keep: --param \(shellWord("\(key)=\(value)"))\n")
    }
    request["params"] = .object(values)
    if request["caller_id"] == nil { request["caller_id"] = former?["caller_id"] }
    if request["scheduled_at"] == nil, let time = former?["env_vars"]?[ScheduledTime.variable.rawValue]?.stringValue,
      Timestamp(rfc3339: time) != nil
    {
      request["scheduled_at"] = .string(time)
    }
    var trial = request
    trial["dry_run"] = true
    let wanted = try await jobs(of: trial).map { $0["job"]?.objectValue ?? [:] }
    if let role = former?["run"]?["role"], (role == "job") != (wanted.first?["id"]?.stringValue == run.prefix) {
      throw .usage("--resume: the template has changed between a single job and steps; start a new run")
    }
    _ = try await resumption.clear(for: wanted) { [call = self] (ids) async throws(CommandFailure) in
      trial["without"] = ids
      _ = try await call.jobs(of: trial)
    }
    request["resume"] = true
  }

  private func jobs(of request: JSONObject) async throws(CommandFailure) -> [JSON] {
    var tries = 0
    while true {
      tries += 1
      do throws(ClientError) {
        let answer = try await node.client.answer(to: "template.run", .object(request), timeout: nil)
        MissingMembers(answer).warnOfUncheckedIDs()
        return answer.result["jobs"]?.elements ?? []
      } catch {
        let failure = self.failure(error)
        if request["dry_run"] == true, case .rpc(let code, let message, let data) = error,
          ErrorCause(of: JSONRPCError(code: code, message: message, data: data).json) == .callerLimit
        {
          throw node.failure(error, calling: "template.run")
        }
        guard failure.isTransient, tries < JobGroup.maximumTries else { throw failure }
        if tries == 1 { StandardStreams.error("warning: \(failure.message); trying again\n") }
      }
      try? await Task.sleep(for: .seconds(1))
    }
  }

  private func failure(_ error: ClientError) -> CommandFailure {
    var failure = node.failure(error, calling: "template.run")
    if failure.isTransient || (failure.status == .unreachable && !failure.isUnsent) {
      failure.hints.append("to run it only once, repeat the command with --id \(shellWord(run.prefix))")
    }
    guard case .rpc(let code, let message, let data) = error else { return failure }
    let refusal = JSONRPCError(code: code, message: message, data: data)
    if ErrorCause(of: refusal.json) == .duplicateID { failure.hints = [JobGroup.resumeHint] }
    guard let (path, remark) = refusal.fault else { return failure }
    let field = path.trimmingPrefix("params.")
    // The failure names the flags of these already.
    if field.hasPrefix("params.") || RunOptions.fields.contains(String(field)) { return failure }
    if field == "name" {
      failure.message = "--template\(remark)"
    } else if field != "id", field != "caller_id" {
      failure.message = "template \(name): \(field)\(remark)"
    }
    return failure
  }
}
