import JSONRPC
import Supervisor
import Terminal

/// Describes what `--resume` keeps, runs and discards.
struct ResumeReport {
  let plan: ResumePlan
  let run: JobGraph.Run
  /// Whether it is known which steps the run had.
  let knowsRoster: Bool

  var text: String {
    let lists = [("keep", plan.kept), ("run", plan.submitted), ("delete", plan.removed)].filter { !$0.1.isEmpty }
    var (reasons, steps): ([ResumePlan.Reason], [ResumePlan.Reason: [JobID]]) = ([], [:])
    for (id, reason) in plan.discarded {
      if steps[reason] == nil { reasons.append(reason) }
      steps[reason, default: []].append(id)
    }
    return lists.map { "\($0.0): \(run.names($0.1))\n" }.joined()
      + reasons.map { "discard: \(run.names(steps[$0] ?? [])) (completed, but \(describe($0)))\n" }.joined()
      + cleanUpNote
  }

  private var cleanUpNote: String {
    if plan.cleanUps.isEmpty { return "" }
    return "note: \(run.names(plan.cleanUps)) has run; if that undid a kept step, repeat the step with --from\n"
  }

  /// The steps that may be repeated needlessly. Even a script must confirm them.
  var doubts: [String] {
    let fates = [
      (plan.missing, "\(knowsRoster ? "" : "are new, or ")were deleted and may have completed before"),
      (plan.doubtful, "have completed, but perhaps before the retry of a dependency"),
    ]
    return fates.filter { !$0.0.isEmpty }.map { "these steps of \(quoted(run.prefix)) \($0.1): \(run.names($0.0))" }
  }

  /// What to ask on a terminal; `nil` if no result is at stake.
  var question: String? {
    let lines = doubts.map { "\($0)\n" }.joined()
    if plan.discarded.isEmpty { return lines.isEmpty ? nil : "\(lines)run them?" }
    return "\(lines)discard \(counted(plan.discarded.count, "completed step")) and resume?"
  }

  /// Prints the result of `--dry-run`.
  func print(asJSON: Bool) {
    guard asJSON else { return StandardStreams.out(text + doubts.map { "note: \($0)\n" }.joined()) }
    func list(_ ids: [JobID]) -> JSON { JSON(strings: ids.map(\.rawValue)) }
    let discarded: [JSON] = plan.discarded.map {
      ["id": .string($0.id.rawValue), "reason": .string(describe($0.reason))]
    }
    StandardStreams.out(json: [
      "keep": list(plan.kept), "run": list(plan.submitted), "delete": list(plan.removed), "discard": .array(discarded),
      "unconfirmed": list(plan.missing + plan.doubtful),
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
