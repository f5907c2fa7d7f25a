import JSONRPC
import Supervisor
import Terminal

/// Turns the written order of steps into dependencies, so a node sees only a graph.
enum StepOrder {
  /// Returns a pipeline or template without `sequential`.
  /// - Parameters:
  ///   - subject: how a note begins, after the file's name.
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
    guard given != .bool(false) else {
      // Such a list was a chain until version 0.6.0, so it must not begin to run in parallel unnoticed.
      if report.isList(field), sequence.ordinaryCount > 1, !sequence.hasDependencies {
        report.add(
          key,
          ": false would start all steps of this list together, since none has after or input_from; remove it to run "
            + "them in order, or give one step \"after: []\" to start them together")
      }
      return resolved
    }
    let conflicts = sequence.forwardDependencies
    for (step, later) in conflicts {
      report.add(
        "\(field).\(step)",
        ": depends on \(quoted(later)), which is written below it and so runs later; move one of them, or write "
          + "sequential: false, so that only dependencies count")
    }
    guard conflicts.isEmpty else { return resolved }
    let ordered = JSON.object(sequence.sequential)
    do throws(InvalidDefinition) { _ = try JobGraph.steps(ordered) } catch {
      // The catalog reports the steps that are invalid in any order.
      if (try? JobGraph.steps(.object(steps))) != nil {
        report.add(
          FileTranslator.join(path, error.path),
          ": in the written order, \(error.message); with sequential: false, only dependencies count")
      }
      return resolved
    }
    resolved["steps"] = ordered
    if given == nil, let text = note(about: sequence) {
      StandardStreams.error("note: \("\(report.name): \(subject)steps: \(text)".printable())\n")
    }
    return resolved
  }

  /// The author of dependencies may have meant the other steps to run in parallel.
  private static func note(about sequence: StepSequence) -> String? {
    let effects = [
      (sequence.hasDependencies ? sequence.unordered : [], "will wait for all steps above"),
      (sequence.postponed, "will run last, because of always"),
    ].filter { !$0.0.isEmpty }
    if effects.isEmpty { return nil }
    return effects.map { "\(names($0)) \($1)" }.joined(separator: "; ")
      + "; write sequential: true to confirm this, or sequential: false so that only dependencies count"
  }

  static func names(_ steps: [String]) -> String { listing(steps.map { quoted($0) }, atMost: 20) }
}
