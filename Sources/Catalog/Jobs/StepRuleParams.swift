import ExactText
import JSONRPC
import JobModel

// Parses `strict`, `always` and `allow_failure`.

extension Params {
  func stepRule(_ name: String) throws(JSONRPCError) -> Bool { try bool(name, default: false) }
  func statedRule(_ name: String) throws(JSONRPCError) -> Bool? { try stepRule(name) }

  /// Refuses the rules that contradict other fields of this job, and sets what `always` implies.
  func checkRules(of options: inout JobOptions) throws(JSONRPCError) {
    if options.rules.strict != nil, let executor: ExecutorName = try optionalName("executor"), executor != .shell {
      guard options.rules.strict.take() == false else {
        throw .invalidField(
          field("strict"), "needs the executor \"shell\", not \"\(executor)\"; turn it off for this job")
      }
    }
    guard options.rules.always else { return }
    if optional("on_failure") != nil, options.onFailure != .run {
      throw .invalidField(field("on_failure"), "contradicts always, which runs the job after any failure; remove one")
    }
    options.onFailure = .run
  }
}

extension JSONObject {
  /// Gives this job the `strict` of its pipeline or template, unless it has its own. Only the built-in executors that
  /// run no shell are exempt: a configured one may run a shell, which must not be left lenient silently.
  /// - Parameter fallback: the executor of a job that names none.
  package mutating func inheritStrict(executor fallback: String? = nil) {
    if self["strict"]?.isNull == false { return }
    let executor = ExecutorName(trusted: self["executor"]?.stringValue ?? fallback ?? "shell")
    self["strict"] = .bool(executor != .python && executor != .task && executor != .echo)
  }

  /// Like `Job.statedOptions`, for the fields of a job that gets no defaults.
  /// - Parameter isStrict: whether it inherits `strict`.
  func decliningDefaults(isStrict: Bool) -> JSONObject {
    let executor = ExecutorName(trusted: self["executor"]?.stringValue ?? "shell")
    var (fields, defaults) = (self, JobOptions())
    defaults.addDefaults(for: executor)
    if defaults.rules.errexit, !isStrict, self["strict"]?.isNull != false { fields["strict"] = false }
    if defaults.rules.grace, self["wait_for"]?.isNull != false { fields["wait_for"] = "main" }
    return fields
  }
}
