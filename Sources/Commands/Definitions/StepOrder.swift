import JSONRPC
import Supervisor
import Terminal

/// Turns `sequential`, and the order of a list, into the dependencies of steps, so a node sees only ordinary steps.
enum StepOrder {
  /// Returns a pipeline or template without `sequential`, and warns if a list will not run as it is written.
  /// - Parameters:
  ///   - subject: how a warning begins, after the file's name.
  ///   - policy: `--on-failure`.
  static func resolve(
    _ definition: JSONObject, at path: String, subject: String = "", onFailure policy: String? = nil,
    _ report: FileReport
  ) -> JSONObject {
    let (key, field) = (FileTranslator.join(path, "sequential"), FileTranslator.join(path, "steps"))
    var resolved = definition
    resolved["sequential"] = Optional.none
    let given = definition["sequential"]
    if let given, given.boolValue == nil { report.add(key, ": expected true or false, got \(quoted(given.cell))") }
    guard let steps = definition["steps"]?.objectValue else {
      if given != nil, !path.isEmpty { report.add(key, ": needs steps") }
      return resolved
    }
    let sequence = StepSequence(steps, onFailure: policy.map(JSON.string))
    if given == .bool(true) {
      let conflicts = sequence.forwardDependencies
      for (step, later) in conflicts {
        report.add("\(field).\(step)", ": depends on \(quoted(later)), which sequential runs later; move one of them")
      }
      if conflicts.isEmpty { resolved["steps"] = .object(sequence.sequential) }
    } else if report.isList(field) {
      resolved["steps"] = .object(sequence.listed)
      if given == nil, let text = warning(about: sequence) {
        StandardStreams.warn(["\(report.name): \(subject)steps: \(text)"])
      }
    }
    return resolved
  }

  private static func warning(about sequence: StepSequence) -> String? {
    let effects = [
      (sequence.unordered, "can start before an earlier step has ended, or although one has failed"),
      (sequence.postponed, "will run last, because of always"),
    ].filter { !$0.0.isEmpty }
    if effects.isEmpty { return nil }
    return "the list does not run as written: " + effects.map { "\(names($0)) \($1)" }.joined(separator: "; ")
      + "; add sequential: true to run the steps in order, or sequential: false to keep this"
  }

  static func names(_ steps: [String]) -> String { listing(steps.map { quoted($0) }, atMost: 20) }
}
