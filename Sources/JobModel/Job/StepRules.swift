import ExactText

/// How a job treats its own failure, and those of the jobs before it.
package struct StepRules: Hashable, Sendable {
  /// Its shell script ends at the first failed command.
  package var isStrict = false
  /// It is told how its dependencies ended, and a stop of its run spares it.
  package var always = false
  /// It completes even if its last attempt fails.
  package var allowsFailure = false
}

extension StepRules {
  /// The value in `JobOptions.text`.
  var text: String {
    [(isStrict, "strict"), (always, "always"), (allowsFailure, "allow_failure")].filter(\.0).map(\.1)
      .joined(separator: ",")
  }

  init(text: String) {
    let names = text.fields(separatedBy: ",")
    self.init(
      isStrict: names.containsExactly("strict"), always: names.containsExactly("always"),
      allowsFailure: names.containsExactly("allow_failure"))
  }
}

extension Job {
  package var rules: StepRules { options?.rules ?? StepRules() }
}

extension JobRecord {
  /// Whether a stop of its run leaves it to finish. A run that was never queued has nothing to clean up.
  package var outlivesStop: Bool { (status == .queued || status == .running) && job.rules.always }
}
