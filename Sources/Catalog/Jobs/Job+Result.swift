import ExactText
import JobModel

extension Job {
  /// Names the fields in which another definition of this job could give another result.
  ///
  /// The fields that only decide when, how often and for how long a job runs cannot change a completed one.
  package func differences(affectingResultOf other: Job) -> [String] {
    let (a, b) = (bare, other.bare)
    if a == b { return [] }
    let (x, y) = (a.attachments, b.attachments)
    func differ(_ part: (inout JobAttachments, JobAttachments) -> Void) -> Bool {
      a != a.changingOptions { part(&$0.attachments, y) }
    }
    let sameVariables =
      a.environment.count == b.environment.count
      && a.environment.allSatisfy { b.environment[$0.key]?.isExactly($0.value) == true }
    let fields: [(name: String, differs: Bool)] = [
      ("payload", !a.payload.isExactly(b.payload)), ("runner", a.runner != b.runner),
      ("executor", a.executor != b.executor), ("env_vars", !sameVariables),
      ("caller_id", !a.callerID.isExactly(b.callerID)), ("after", a.options?.after != b.options?.after),
      ("args", differ { $0.arguments = $1.arguments }), ("stdin", differ { $0.stdin = $1.stdin }),
      ("inputs", differ { $0.inputs = $1.inputs }), ("artifacts", differ { $0.artifacts = $1.artifacts }),
      ("strict", a.rules.isStrict != b.rules.isStrict), ("always", a.rules.always != b.rules.always),
      ("allow_failure", a.rules.allowsFailure != b.rules.allowsFailure),
      ("input_from", x.inputFrom != y.inputFrom), ("secret_env", x.secretEnvironment != y.secretEnvironment),
    ]
    let names = fields.filter(\.differs).map(\.name)
    return names.isEmpty ? ["options"] : names
  }

  /// The job without the fields that cannot affect its result. A new option counts as affecting it.
  private var bare: Job {
    var options = options ?? .plain
    let plain = JobOptions.plain
    (options.priority, options.runAt, options.startBefore) = (plain.priority, nil, nil)
    (options.onFailure, options.limit, options.unique, options.retry) = (plain.onFailure, nil, nil, plain.retry)
    options.submittedTimeout = .none
    options.after = Set(options.after).sorted()
    return with(timeoutSeconds: 0, options: options)
  }
}
