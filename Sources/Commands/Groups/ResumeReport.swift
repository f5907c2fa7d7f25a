import JSONRPC
import Supervisor
import Terminal

/// Describes what `--resume` keeps, runs and discards.
struct ResumeReport {
  let plan: ResumePlan
  let run: JobGraph.Run
  /// Whether it is known which steps the run had.
  let knowsRoster: Bool
  /// The members of arrays that have no item, which people need not see.
  var unused: Set<JobID> = []

  private func used(_ ids: [JobID]) -> [JobID] { ids.filter { !unused.contains($0) } }

  var text: String {
    let lists = [("keep", plan.kept), ("run", plan.submitted), ("delete", plan.removed)].map { ($0.0, used($0.1)) }
      .filter { !$0.1.isEmpty }
    var (reasons, steps): ([ResumePlan.Reason], [ResumePlan.Reason: [JobID]]) = ([], [:])
    for (id, reason) in plan.discarded {
      if steps[reason] == nil { reasons.append(reason) }
      steps[reason, default: []].append(id)
    }
    return lists.map { "\($0.0): \(run.names($0.1))\n" }.joined()
      + reasons.map { "discard: \(run.names(steps[$0] ?? [])) (completed, but \(describe($0)))\n" }.joined()
  }

  /// Why resuming may repeat steps needlessly, or give a wrong result. Even a script must confirm these.
  var doubts: [(text: String, remedy: String)] {
    let fates = [
      (plan.missing, "\(knowsRoster ? "" : "are new, or ")were deleted and may have completed before", ""),
      (plan.doubtful, "have completed, but perhaps before the retry of a dependency", ""),
      (
        plan.reordered, "have completed, and only what they wait for has changed",
        "; if the run began without the written order, sequential: false in the file keeps them"
      ),
    ]
    let repeats = fates.filter { !$0.0.isEmpty }.map {
      ("these steps of \(quoted(run.prefix)) \($0.1): \(run.names($0.0))", "pass --yes to run them\($0.2)")
    }
    guard !plan.cleanUps.isEmpty else { return repeats }
    return repeats + [
      (
        "\(run.names(plan.cleanUps)) has run since, and may have undone a kept step: \(run.names(used(plan.kept)))",
        "repeat such a step with --from STEP, or pass --yes if its work still stands"
      )
    ]
  }

  /// What to ask on a terminal; `nil` if no result is at stake.
  var question: String? {
    let lines = doubts.map { "\($0.text)\n" }.joined()
    if !plan.discarded.isEmpty {
      return "\(lines)discard \(counted(plan.discarded.count, "completed step")) and resume?"
    }
    return lines.isEmpty ? nil : lines + (plan.cleanUps.isEmpty ? "run them?" : "resume anyway?")
  }

  /// Prints the result of `--dry-run`.
  func print(asJSON: Bool) {
    guard asJSON else { return StandardStreams.out(text + doubts.map { "note: \($0.text)\n" }.joined()) }
    func list(_ ids: [JobID]) -> JSON { JSON(strings: ids.map(\.rawValue)) }
    let discarded: [JSON] = plan.discarded.map {
      ["id": .string($0.id.rawValue), "reason": .string(describe($0.reason))]
    }
    StandardStreams.out(json: [
      "keep": list(plan.kept), "run": list(plan.submitted), "delete": list(plan.removed), "discard": .array(discarded),
      "unconfirmed": list(plan.missing + plan.doubtful + plan.reordered), "clean_ups": list(plan.cleanUps),
    ])
  }

  private func describe(_ reason: ResumePlan.Reason) -> String {
    switch reason {
    case .requested: "named by --from"
    case .changed(let fields): "\(fields.joined(separator: ", ")) changed"
    case .follows(let id): "\(run.names([id])) runs again"
    case .predates(let id): "\(run.names([id])) was retried"
    case .removed: "no longer defined"
    }
  }
}

extension JobGraph.Run {
  /// Lists the first of some steps by their names.
  func names(_ ids: [JobID]) -> String {
    listing(ids.map { String($0.rawValue.trimmingPrefix("\(prefix).")) }, atMost: 20)
  }
}
