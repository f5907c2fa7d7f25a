import JSONRPC
import Supervisor

/// Words a job event or an alert for people.
struct MessageWording {
  private let data: JSON

  init(_ data: JSON) { self.data = data }

  var link: String? { data["url"]?.stringValue }

  /// The whole message, which begins with `line`.
  var text: String {
    var lines = [line]
    let error = (failedStep ?? data)["error_lines"]?.arrayValue?.compactMap(\.stringValue) ?? []
    if error.count > 1 { lines += error.map { "  \($0)" } }
    if kind == .problemOpened { lines.append("Remedy: \(field("remedy"))") }
    if let link { lines.append(link) }
    return lines.joined(separator: "\n")
  }

  /// What happened and why, in one line.
  var line: String {
    if let reason = failedStep?["reason"]?.stringValue { return "\(headline): \(reason)" }
    let reason = field(kind == .problemOpened ? "cause" : "reason")
    return reason.isEmpty || reason == field("cause") && kind == nil ? headline : "\(headline): \(reason)"
  }

  var headline: String {
    switch kind {
    case .scheduleMissed: "Schedule \(field("schedule")) missed \(missedRuns)"
    case .scheduleFailing: "Schedule \(field("schedule")) is failing"
    case .nodeFailed: "Node \(field("node")) failed (reported by \(field("reported_by")))"
    case .deploymentSucceeded: "\(deployment) succeeded\(origin)"
    case .deploymentFailed: "\(deployment) failed\(origin)"
    case .problemOpened: "Problem with \(field("subject")) (\(problem), reported by \(field("reported_by")))"
    case .problemResolved: "Resolved: problem with \(field("subject")) (\(problem), since \(field("since")))"
    case nil: "Job \(field("job")) \(ending) (runner \(field("runner"))\(place))"
    }
  }

  private var kind: Alert.Kind? { Alert.Kind(rawValue: field("event")) }
  private var deployment: String { "Deployment \(data["number"]?.integerValue ?? 0) of \(field("runner"))" }
  private var origin: String { " (by \(field("by"))\(field("commit").isEmpty ? "" : ", commit \(field("commit"))"))" }
  private var problem: String { field("kind").split(separator: "_").joined(separator: " ") }

  /// The step at which a run failed. The message of a job that was not run does not repeat that step's error.
  private var failedStep: JSON? { data["not_run"] == true ? Optional.none : data["failed_step"] }

  private var missedRuns: String {
    let (own, isInGap) = ("its run at \(field("scheduled_at"))", field("outcome") == FiringOutcome.missed.rawValue)
    guard let gap = data["missed"], let count = gap["count"]?.integerValue else { return own }
    let (first, last) = (gap["first"]?.stringValue ?? "", gap["last"]?.stringValue ?? "")
    let over = gap["more"] == true ? "over " : ""
    let runs = count == 1 ? "its run at \(first)" : "\(over)\(count) runs from \(first) to \(last)"
    return isInGap ? runs : "\(runs), and then \(own)"
  }

  private var ending: String {
    if let id = failedStep?["id"]?.stringValue { return "failed at step \(id.trimmingPrefix(field("job") + "."))" }
    return switch EndCause(rawValue: field("cause")) {
    case .stopped?: field("by").isEmpty ? "was stopped" : "was stopped by \(field("by"))"
    case .timeout?: "timed out"
    case .dependency? where data["not_run"] == true: "was not run"
    default: field("status")
    }
  }

  /// The event's `node` owns the queue, and may not have run the job.
  private var place: String {
    if !field("worker").isEmpty { return ", worker \(field("worker"))" }
    return field("executed_on").isEmpty ? "" : ", node \(field("executed_on"))"
  }

  private func field(_ key: String) -> String { data[key]?.stringValue ?? "" }
}
