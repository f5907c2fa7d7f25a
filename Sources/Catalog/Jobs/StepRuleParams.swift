import ExactText
import JSONRPC
import JobModel

// Parses `strict`, `always` and `allow_failure`.

extension Params {
  func stepRule(_ name: String) throws(JSONRPCError) -> Bool { try bool(name, default: false) }

  /// Refuses the rules that contradict other fields of this job, and sets what `always` implies.
  func checkRules(of options: inout JobOptions) throws(JSONRPCError) {
    if options.rules.isStrict, let executor: ExecutorName = try optionalName("executor"), executor != .shell {
      throw .invalidField(
        field("strict"), "needs the executor \"shell\", not \"\(executor)\"; turn it off for this job")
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
}
