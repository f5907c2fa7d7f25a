import ExactText

/// How a job treats its own failure, and those of the jobs before it.
package struct StepRules: Hashable, Sendable {
  /// The field `strict`, if it was stated. True also applies to a script whose `#!` line names a shell.
  package var strict: Bool?
  /// It is told how its dependencies ended, and a stop of its run spares it.
  package var always = false
  /// It completes even if its last attempt fails.
  package var allowsFailure = false
  /// A default: a script without a `#!` line runs under strict bash, and one with such a line needs its interpreter.
  package var errexit = false
  /// A default: the processes that outlive the main one get time to end, and fail the job if they do not.
  package var grace = false
  /// It completes with the result `true` or `false`, by its exit status.
  package var isCondition = false
  /// Its output has the items of an array.
  package var isList = false

  package init() {}

  package var isStrict: Bool { strict == true }
}

extension StepRules {
  /// The value in `JobOptions.text`.
  package var text: String {
    var text = ""
    func add(_ word: String, if isSet: Bool) { if isSet { text += text.isEmpty ? word : "," + word } }
    add("strict", if: strict == true)
    add("lenient", if: strict == false)
    add("always", if: always)
    add("allow_failure", if: allowsFailure)
    add("errexit", if: errexit)
    add("grace", if: grace)
    add("condition", if: isCondition)
    add("list", if: isList)
    return text
  }

  package init(text: String) {
    for word in text.fields(separatedBy: ",") {
      switch ExactText(word) {
      case "strict": strict = true
      case "lenient": strict = false
      case "always": always = true
      case "allow_failure": allowsFailure = true
      case "errexit": errexit = true
      case "grace": grace = true
      case "condition": isCondition = true
      case "list": isList = true
      default: break
      }
    }
  }
}

extension Job {
  package var rules: StepRules { options?.rules ?? StepRules() }
}

extension JobRecord {
  /// Whether a stop of its run leaves it to finish. A run that was never queued has nothing to clean up.
  package var outlivesStop: Bool { (status == .queued || status == .running) && job.rules.always }
}
