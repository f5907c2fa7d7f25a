import EventLoop
import ExactText
import JSONRPC
import JobModel
import Shell

extension Params {
  /// Parses the field `job`. All ten fields of the schema are required, although the node sets the timestamps itself.
  /// Our extensions (`JobOptions`) are optional, and so is the field `defaults` beside it.
  package func job() throws(JSONRPCError) -> Job {
    let job = try params("job")
    return try Params(job.object.withEmptyMappings(), path: job.path)
      .asJob(defaults: try bool("defaults", default: false))
  }

  /// Parses this object as a job.
  /// - Parameter defaults: whether it gets the defaults of new work. Store those only if `RecordWriter.adopts` them.
  package func asJob(defaults: Bool = false) throws(JSONRPCError) -> Job {
    _ = try string("created_at")
    _ = try string("updated_at")
    let executor: ExecutorName = try name("executor")
    return Job(
      id: try name("id"), callerID: try stringWithoutNUL("caller_id"), contextID: try stringWithoutNUL("context_id"),
      payload: try payload(for: executor), runner: try name("runner"), executor: executor,
      timeoutSeconds: try timeout(), environment: try environment(),
      options: try options(addingDefaultsOf: defaults ? executor : nil))
  }

  private func options(addingDefaultsOf executor: ExecutorName?) throws(JSONRPCError) -> JobOptions? {
    // The contract's fields are all required, so an object of that size has no others.
    let stated = object.count > JobField.contract.count ? try jobOptions() : nil
    guard let executor else { return stated }
    var options = stated ?? .plain
    options.addDefaults(for: executor)
    if options.rules.errexit { try checkScript("payload") }
    return options
  }

  /// Refuses a script for strict bash that would not do what it appears to.
  func checkScript(_ name: String) throws(JSONRPCError) {
    guard let script = optional(name)?.stringValue, !script.utf8.starts(with: "#!".utf8),
      let reason = StrictScript.refusal(of: script)
    else { return }
    throw .invalidField(field(name), reason)
  }

  /// The optional fields of a job.
  package func jobOptions() throws(JSONRPCError) -> JobOptions {
    var options = JobOptions()
    for field in JobField.options where optional(field.name) != nil { try field.parse?(self, field.name, &options) }
    try checkRules(of: &options)
    try checkBranchRules(options.rules)
    if let runAt = options.runAt, let deadline = options.startBefore, deadline <= runAt {
      throw invalid("start_before", expected: "a time after run_at (\(runAt)), or the job can never start")
    }
    options.after += Set(options.attachments.inputFrom.values).union(options.branch.sources).subtracting(options.after)
      .sorted()
    return options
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

  /// Parses the timeout in seconds.
  private func timeout() throws(JSONRPCError) -> Double {
    let expected = "a number of seconds from 0 to 31536000"
    let value = try required("timeout", expected)
    guard let seconds = value.doubleValue, seconds >= 0, seconds <= Job.maximumTimeoutSeconds else {
      throw invalid("timeout", expected: expected, got: value)
    }
    return seconds
  }

  /// Parses the optional `timeout` of a retry. It refuses 0, which could not raise a timeout.
  package func retryTimeout() throws(JSONRPCError) -> Double? {
    guard let value = optional("timeout") else { return nil }
    guard let seconds = value.doubleValue, seconds > 0, seconds <= Job.maximumTimeoutSeconds else {
      throw invalid("timeout", expected: "a number of seconds above 0 and up to 31536000", got: value)
    }
    return seconds
  }

  func environment() throws(JSONRPCError) -> [VariableName: String] {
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
  package static func environment(_ variables: [VariableName: String]) -> JSON {
    .object(
      JSONObject(
        members: variables.sorted { $0.key < $1.key }.map { (key: $0.key.rawValue, value: .string($0.value)) }))
  }

  package static func time(_ time: Timestamp?) -> JSON { time.map { .string($0.description) } ?? .null }

}
