import EventLoop
import ExactText
import JSONRPC
import Supervisor

// Parses and encodes jobs in the JSON format of the API contract, `openrpc.json`.

extension Params {
  /// Parses a required field as a validated name, such as a `JobID`.
  func name<N: Name>(_ field: String) throws(JSONRPCError) -> N {
    let text = try string(field)
    do { return try N(text) } catch { throw .invalidField(self.field(field), error.reason) }
  }

  func optionalName<N: Name>(_ field: String) throws(JSONRPCError) -> N? {
    optional(field) == nil ? nil : try name(field)
  }

  /// Parses the field `job`. All ten fields of the schema are required, although the node sets the timestamps itself.
  /// Our extensions (`JobOptions`) are optional.
  func job() throws(JSONRPCError) -> Job { try params("job").asJob() }

  /// Parses this object as a job.
  func asJob() throws(JSONRPCError) -> Job {
    _ = try string("created_at")
    _ = try string("updated_at")
    let executor: ExecutorName = try name("executor")
    return Job(
      id: try name("id"), callerID: try stringWithoutNUL("caller_id"), contextID: try stringWithoutNUL("context_id"),
      payload: try payload(for: executor), runner: try name("runner"), executor: executor,
      timeoutSeconds: try timeout(), environment: try environment(),
      // The contract's fields are all required, so an object of that size has no others.
      options: object.count > JobField.contract.count ? try jobOptions() : nil)
  }

  /// Parses the payload, rejecting a shell script with a byte order mark: the shell would read it as an invisible part
  /// of the first command's name. Other executors, such as Python, handle it themselves.
  private func payload(for executor: ExecutorName) throws(JSONRPCError) -> String {
    let payload = try string("payload")
    if executor == .shell, payload.utf8.beginsWithByteOrderMark {
      throw invalid("payload", expected: "a script without a byte order mark before it")
    }
    return payload
  }

  /// Parses a string without NUL, which neither a process environment nor a store column can hold.
  private func stringWithoutNUL(_ name: String) throws(JSONRPCError) -> String {
    let text = try string(name)
    if text.hasZeroByte { throw invalid(name, expected: "a string without NUL") }
    return text
  }

  /// Parses the timeout in seconds. The limit of one year keeps clock arithmetic from overflowing.
  private func timeout() throws(JSONRPCError) -> Double {
    let expected = "a number of seconds from 0 to 31536000"
    let value = try required("timeout", expected)
    guard let seconds = value.doubleValue, seconds >= 0, seconds <= 31_536_000 else {
      throw invalid("timeout", expected: expected, got: value)
    }
    return seconds
  }

  private func environment() throws(JSONRPCError) -> [VariableName: String] {
    if object["env_vars"]?.objectValue?.isEmpty == true { return [:] }
    let variables = try params("env_vars")
    guard variables.object.count <= Job.maximumVariables else {
      throw .invalidParams(field: variables.path, expected: "at most \(Job.maximumVariables) variables")
    }
    var environment: [VariableName: String] = [:]
    environment.reserveCapacity(variables.object.count)
    for (key, value) in variables.object.members {
      guard let name = try? VariableName(key) else { throw variables.invalid(key, expected: VariableName.expectation) }
      guard case .string(let text) = value else { throw variables.invalid(key, expected: "a string", got: value) }
      environment[name] = text
    }
    return environment
  }
}

extension JSON {
  /// The contract's `Job`.
  static func job(_ record: JobRecord) -> JSON {
    .object(JSONObject(members: JobField.contract.map { ($0.rawValue, job(record, $0) ?? .null) }))
  }

  /// Encodes one field of a job. Returns `nil` for an absent `result` or `not_before`.
  static func job(_ record: JobRecord, _ field: JobField) -> JSON? {
    let job = record.job
    return switch field {
    case .id: .string(job.id.rawValue)
    case .callerID: .string(job.callerID)
    case .contextID: .string(job.contextID)
    case .payload: .string(job.payload)
    case .runner: .string(job.runner.rawValue)
    case .executor: .string(job.executor.rawValue)
    case .timeout: number(job.timeoutSeconds)
    case .environment: environment(job.environment)
    case .createdAt: time(record.createdAt)
    case .updatedAt: time(record.updatedAt)
    case .status: .string(record.status.rawValue)
    case .attempt: .int(Int64(record.attempt))
    case .startedAt: time(record.startedAt)
    case .completedAt: time(record.completedAt)
    case .notBefore: record.notBefore.map { time($0) }
    case .result: record.result.map(result)
    case .command: .string(ShortCommand.text(of: job.payload))
    case .after:
      job.options.flatMap { $0.after.isEmpty ? Optional.none : JSON.array($0.after.map { .string($0.rawValue) }) }
    }
  }

  static func environment(_ variables: [VariableName: String]) -> JSON {
    .object(
      JSONObject(
        members: variables.sorted { $0.key < $1.key }.map { (key: $0.key.rawValue, value: .string($0.value)) }))
  }

  /// Writes the result of `job.status` without building a JSON tree, since this is the most frequently called method.
  /// - Parameter onHold: why the job's queue is currently not starting jobs.
  static func write(_ job: JobSummary, onHold: String?, into bytes: inout [UInt8]) {
    func add(_ text: StaticString) {
      bytes.append(contentsOf: UnsafeBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }
    func add(_ name: StaticString, _ time: Timestamp?) {
      add(name)
      guard let time else { return add("null") }
      add("\"")
      time.write(into: &bytes)
      add("\"")
    }
    add(#"{"job_id":"#)
    JSON.write(job.id.rawValue, into: &bytes)
    add(#","status":"#)
    JSON.write(job.status.rawValue, into: &bytes)
    add(#","created_at":"#, job.createdAt)
    add(#","started_at":"#, job.startedAt)
    add(#","completed_at":"#, job.completedAt)
    if let onHold {
      add(#","on_hold":"#)
      JSON.write(onHold, into: &bytes)
    }
    add("}")
  }

  /// The answer of `job.run` and `job.result`.
  static func result(_ result: JobResult) -> JSON {
    switch result {
    case .success(let output): ["success": .string(output)]
    case .error(let reason): ["error": .string(reason)]
    }
  }

  static func time(_ time: Timestamp?) -> JSON { time.map { .string($0.description) } ?? .null }

  /// Encodes whole seconds as an integer, which is how clients send them.
  private static func number(_ seconds: Double) -> JSON {
    seconds == seconds.rounded() ? .int(Int64(seconds)) : .double(seconds)
  }
}
