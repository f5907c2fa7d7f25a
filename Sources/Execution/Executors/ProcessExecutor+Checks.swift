import JobModel

// Input that cannot be passed to a process is rejected at submission. Found only at launch, it would fail the job.

extension ProcessExecutor {
  /// Checks that a job's fields can be passed to a process.
  /// - Parameter variables: the complete environment that the process would get.
  /// - Throws: `SupervisorError.invalidJob` with the field and what it must be.
  package func check(_ job: Job, _ variables: [VariableName: String]) throws(SupervisorError) {
    if let reason = refusalOfStdin(of: job) { throw .invalidJob(field: "stdin", reason: reason) }
    if job.rules.isStrict, let reason = StrictShell(script: job.payload, configuration).refusal {
      throw .invalidJob(field: "strict", reason: reason)
    }
    if configuration.payload == .argument { try Self.check("payload", job.payload, passedAs: "an argument") }
    try Self.check("caller_id", job.callerID, passedAs: "an environment variable", named: Job.callerVariable)
    try Self.check("context_id", job.contextID, passedAs: "an environment variable", named: Job.contextVariable)
    for (name, value) in job.environment {
      // A peer may still accept names that this node's API rejects.
      let bytes = name.rawValue.utf8
      if bytes.isEmpty || bytes.contains(UInt8(ascii: "=")) || bytes.contains(0) {
        throw .invalidJob(field: "env_vars", reason: "names must not be empty or contain '=' or NUL")
      }
      try Self.check("env_vars.\(name)", value, passedAs: "an environment variable", named: name)
    }
    let words = command(for: job, payloadFile: nil)
    guard words.allSatisfy({ $0.utf8.count < ArgumentLimit.stringBytes }) else {
      throw .invalidJob(
        field: "payload",
        reason: "must be shorter: an argument with it would have more than \(ArgumentLimit.stringBytes - 1) bytes")
    }
    let arguments = words.reduce(0) { $0 + ArgumentLimit.size($1) }
    let total = variables.reduce(arguments) { $0 + ArgumentLimit.size($1.key.rawValue) + ArgumentLimit.size($1.value) }
    let capacity = ArgumentLimit().bytes
    guard total > capacity else { return }
    let bytesByField = [
      ("env_vars", job.environment.values.reduce(0) { $0 + ArgumentLimit.size($1) }),
      ("caller_id", job.callerID.utf8.count), ("context_id", job.contextID.utf8.count),
      ("payload", configuration.payload == .argument ? arguments : 0),
    ]
    throw .invalidJob(
      field: bytesByField.max { $0.1 < $1.1 }!.0,
      reason:
        "must be smaller: a process can be given \(capacity) bytes of arguments and variables, and these are \(total)")
  }

  private static func check(
    _ field: String, _ text: String, passedAs what: String, named name: VariableName? = nil
  ) throws(SupervisorError) {
    if text.utf8.contains(0) { throw .invalidJob(field: field, reason: "must not contain NUL, it becomes \(what)") }
    // `NAME=`, and the NUL at the end.
    let longest = ArgumentLimit.stringBytes - 1 - (name.map { $0.rawValue.utf8.count + 1 } ?? 0)
    if text.utf8.count > longest {
      throw .invalidJob(field: field, reason: "must be at most \(longest) bytes, it becomes \(what)")
    }
  }
}

extension Job {
  /// The variables that a process finds `callerID` and `contextID` in.
  static let callerVariable = VariableName(trusted: "HERO_CALLER_ID")
  static let contextVariable = VariableName(trusted: "HERO_CONTEXT_ID")
}
