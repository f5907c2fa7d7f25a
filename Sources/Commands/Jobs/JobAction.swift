import JSONRPC
import NodeSettings
import Supervisor
import SupervisorAPI
import Terminal

/// An operation that a command applies to several jobs, and the states in which it is allowed.
struct JobAction: Sendable {
  let method: String
  /// The verb in prompts and hints, e.g. "stop" in "stop 3 jobs?".
  let verb: String
  /// The word that reports success, e.g. "stopped".
  let done: String
  /// The states in which the method accepts a job.
  let allowedStates: [JobStatus]
  /// The states that a query selects without `--status`, in processing order.
  let defaultStates: [JobStatus]
  var order = JobOrder.any
  /// The method with which a node plans and carries out the action for many jobs.
  var planMethod: String?
  /// Parameters of its dry run that narrow the selection, so that the action cannot do without a plan.
  var planFields = JSONObject()
  /// The method that does the same as `method` for each of some jobs, and the parameter that names them.
  var pageCall: (method: String, selector: @Sendable ([String]) -> JSONObject)?

  static let start = JobAction(
    method: "job.start", verb: "start", done: "queued", allowedStates: [.created], defaultStates: [.created])
  static let stop = JobAction(
    method: "job.stop", verb: "stop", done: "stopped", allowedStates: [.created, .queued, .running],
    defaultStates: [.queued, .running], order: .dependentsFirst, planMethod: "jobs.stop",
    pageCall: ("jobs.stop", { ["plan": .array($0.map { ["id": .string($0)] })] }))
  static let delete = JobAction(
    method: "job.delete", verb: "delete", done: "deleted",
    allowedStates: [.created, .queued, .completed, .failed, .timeout],
    defaultStates: [.completed, .failed, .timeout], pageCall: ("jobs.delete", { ["ids": JSON(strings: $0)] }))
  static let retry = JobAction(
    method: "job.retry", verb: "retry", done: "queued", allowedStates: [.completed, .failed, .timeout],
    defaultStates: [.failed, .timeout], order: .dependenciesFirst, planMethod: "jobs.retry")

  /// The states to look for.
  /// - Parameter wanted: those of `--status`.
  func states(_ wanted: [JobStatus]) throws(CommandFailure) -> [JobStatus] {
    if let state = wanted.first(where: { !allowedStates.contains($0) }) {
      let words = allowedStates.map(\.rawValue).joined(separator: ", ")
      throw .usage("cannot \(verb) jobs with status \(state.rawValue)", hints: ["--status may be \(words)"])
    }
    return wanted.isEmpty ? defaultStates : wanted
  }
}

/// Counts the outcomes of a bulk action.
struct JobTally: Equatable {
  var total = 0
  var done = 0
  /// Jobs that matched the filter but were deleted or changed state before the call.
  var changed = 0
  var refused = 0
  /// The selected jobs that someone had stopped.
  var stopped = 0

  /// Returns the summary line, or `nil` for a single job that has a line of its own.
  func summary(_ action: JobAction) -> String? {
    guard total != 1 else { return changed == 1 ? "skipped the matching job because its status changed" : nil }
    guard total > 0 else { return "no job matches" }
    let count = done == total ? counted(total, "job") : "\(done) of \(counted(total, "job"))"
    let rest = changed > 0 ? "; skipped \(changed) whose status changed" : ""
    let remark = stopped > 0 ? "; \(stopped) of the selected had been stopped on purpose" : ""
    return "\(action.done) \(count)\(rest)\(remark)"
  }

  /// Returns the command's failure if any call was refused.
  /// - Parameter last: the last refusal.
  func failure(_ action: JobAction, last: CommandFailure?) -> CommandFailure? {
    guard let last, refused > 0 else { return nil }
    if total == 1 { return last }
    return CommandFailure(
      message: "could not \(action.verb) \(refused) of \(counted(total, "job"))", status: last.status)
  }
}
