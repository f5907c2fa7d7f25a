import ExactText
import JobModel

extension Job {
  /// Names the fields in which another definition of this job could give another result.
  package func differences(affectingResultOf other: Job) -> [String] {
    let ignored = JobField.options.filter { !$0.affectsResult }
    let (a, b) = (without(ignored), other.without(ignored))
    if a == b { return [] }
    let contract: KeyValuePairs<String, Bool> = [
      "payload": !a.payload.isExactly(b.payload), "runner": a.runner != b.runner, "executor": a.executor != b.executor,
      "env_vars": a != a.with(environment: b.environment), "caller_id": !a.callerID.isExactly(b.callerID),
      "context_id": !a.contextID.isExactly(b.contextID),
    ]
    let options = JobField.options.filter { field in
      a != a.changingOptions { field.assign?(&$0, b.options ?? .plain) }
    }
    let names = contract.filter(\.value).map(\.key) + options.map(\.name)
    // Only the mark of a template's run is left.
    return names.isEmpty ? ["template"] : names
  }

  /// Also leaves out the timeout, and the order of the dependencies.
  private func without(_ fields: [JobField]) -> Job {
    var options = options ?? .plain
    for field in fields { field.assign?(&options, .plain) }
    options.submittedTimeout = .none
    options.after = Set(options.after).sorted()
    return with(timeoutSeconds: 0, options: options)
  }
}
