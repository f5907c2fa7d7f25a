import JSONRPC
import JobStoreSupport
import Supervisor
import TLS

// Converts runners and jobs to and from export JSON. Text is a JSON string; job output may hold any byte, so it is base
// 64. Redundant members are omitted: unset times, an empty environment, and standard output that equals the result.

extension JSON {
  static func exported(_ runner: RegisteredRunner) -> JSON {
    var object: JSONObject = [
      "name": .string(runner.name.rawValue), "queue": .string(runner.queue.rawValue),
      "stopped": .bool(runner.isStopped), "epoch": .int(Int64(clamping: runner.epoch)),
    ]
    object["new_owner"] = runner.newOwner.map { .string($0.rawValue) }
    return .object(object)
  }

  static func exported(_ exported: WholeJob) -> JSON {
    let (record, job) = (exported.record, exported.record.job)
    // Build an array, because `JSONObject` searches for the key on every insertion.
    var members: [(key: String, value: JSON)] = [
      ("id", .string(job.id.rawValue)), ("runner", .string(job.runner.rawValue)),
      ("executor", .string(job.executor.rawValue)), ("caller_id", .string(job.callerID)),
      ("context_id", .string(job.contextID)), ("payload", .string(job.payload)),
      ("timeout", .double(job.timeoutSeconds)),
    ]
    func add(_ key: String, _ value: JSON?) { if let value { members.append((key, value)) } }
    if !job.environment.isEmpty {
      let variables = job.environment.sorted { $0.key < $1.key }
      add("env_vars", .object(JSONObject(members: variables.map { ($0.key.rawValue, .string($0.value)) })))
    }
    add("options", job.options?.text.map { .string($0) })
    if !job.features.isEmpty { members += job.attachments.storedMembers }
    add("not_before", record.notBefore.map { .string("\($0)") })
    add("unmet", record.unmetDependencies.map { .string($0.text) })
    add("status", .string(record.status.rawValue))
    add("attempt", .int(Int64(record.attempt)))
    if record.interruptions > 0 { add("interruptions", .int(Int64(record.interruptions))) }
    add("created_at", .string("\(record.createdAt)"))
    add("updated_at", .string("\(record.updatedAt)"))
    add("started_at", record.startedAt.map { .string("\($0)") })
    add("completed_at", record.completedAt.map { .string("\($0)") })
    switch record.result {
    case .success(let text)?: add("success", .string(text))
    case .error(let text)?: add("error", .string(text))
    case nil: break
    }
    members += exported.output?.exportedMembers(result: record.result) ?? []
    add("artifact_set", exported.artifacts.map { .string($0) })
    if !exported.history.isEmpty { add("history", .string(exported.history)) }
    if !exported.pieces.isEmpty { add("pieces", .array(exported.pieces.map { .exported($0) })) }
    return .object(JSONObject(members: members))
  }
}

extension RegisteredRunner {
  init(_ fields: ExportFields) throws(ExportLineError) {
    self.init(
      name: try fields.name("name"), queue: try fields.name("queue"), isStopped: try fields.bool("stopped"),
      epoch: UInt64(try fields.integer("epoch")),
      newOwner: try fields.optional("new_owner", fields.name))
  }
}

extension WholeJob {
  init(_ fields: ExportFields) throws(ExportLineError) {
    // Stored exports also have the text in a list or an object.
    let written = fields.object["options"]
    var options = written?.strings?.joined(separator: " ") ?? (written?["v4"] ?? written?["v5"])?.stringValue
    if options == nil { options = try fields.optional("options", fields.text) }
    let job = Job(
      id: try fields.name("id"), callerID: try fields.text("caller_id"), contextID: try fields.text("context_id"),
      payload: try fields.text("payload"), runner: try fields.name("runner"), executor: try fields.name("executor"),
      timeoutSeconds: try fields.number("timeout"), environment: try fields.variables("env_vars"),
      options: JobOptions(text: options, attachments: JobAttachments { fields.object[$0] }))
    let status: JobStatus = try fields.word("status")
    let success = try fields.optional("success", fields.text)
    let error = try fields.optional("error", fields.text)
    let result: JobResult? =
      switch status {
      case .completed: .success(try fields.text("success"))
      case .failed, .timeout: .error(try fields.text("error"))
      case .created, .queued, .running: nil
      }
    guard (success == nil || status == .completed) && (error == nil || result == error.map { .error($0) }) else {
      throw fields.invalid("status")
    }
    let completedAt = try fields.optional("completed_at", fields.time)
    guard (completedAt != nil) == status.isFinal else { throw fields.invalid("completed_at") }
    var record = JobRecord(
      job: job, status: status, attempt: Int(try fields.integer("attempt")), createdAt: try fields.time("created_at"),
      updatedAt: try fields.time("updated_at"), startedAt: try fields.optional("started_at", fields.time),
      completedAt: completedAt, result: result, notBefore: try fields.optional("not_before", fields.time),
      unmetDependencies: try fields.optional("unmet", fields.text).map([JobID].init(text:)))
    record.interruptions = Int(try fields.optional("interruptions", fields.integer) ?? 0)
    self.init(
      record: record, output: status.isFinal ? try JobOutput(fields, result: result) : nil,
      history: try fields.optional("history", fields.text) ?? "")
    artifacts = try fields.optional("artifact_set", fields.text)
    for piece in try fields.optional("pieces", fields.list) ?? [] { pieces.append(try AttemptPiece(piece)) }
    if pieces.contains(AttemptPiece(attempt: record.attempt, piece: .seal)) { output = nil }
  }
}

extension JobOutput {
  func exportedMembers(result: JobResult?) -> [(key: String, value: JSON)] {
    var members: [(key: String, value: JSON)] = []
    func add(_ key: String, _ count: Int) { if count > 0 { members.append((key, .int(Int64(count)))) } }
    if let stdout = storedStdout(result: result) { members.append(("stdout", .string(Base64.encode(stdout)))) }
    if !stderr.isEmpty { members.append(("stderr", .string(Base64.encode(stderr)))) }
    add("stdout_dropped", stdoutDropped)
    add("stderr_dropped", stderrDropped)
    // These count the bytes at the end of each stream that were kept after the dropped ones.
    add("stdout_end", stdoutTailBytes)
    add("stderr_end", stderrTailBytes)
    return members
  }

  init(_ fields: ExportFields, result: JobResult?) throws(ExportLineError) {
    func count(_ key: String) throws(ExportLineError) -> Int { Int(try fields.optional(key, fields.integer) ?? 0) }
    let stdout = try fields.optional("stdout", fields.bytes) ?? JobOutput(impliedBy: result).stdout
    let stderr = try fields.optional("stderr", fields.bytes) ?? []
    self.init(
      stdout: stdout, stderr: stderr, stdoutDropped: try count("stdout_dropped"),
      stderrDropped: try count("stderr_dropped"), stdoutTailBytes: min(try count("stdout_end"), stdout.count),
      stderrTailBytes: min(try count("stderr_end"), stderr.count))
  }
}
