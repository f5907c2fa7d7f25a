import ExactText
import Gossip
import JSONRPC
import Registry
import Webhooks

/// A failed node, a failing schedule, a missed run or the end of a deployment, as this node sees it. Its message has no resolution.
struct AlertEvent: Sendable {
  let kind: Alert.Kind
  /// The name of the schedule or node, or the runner and id of a deployment.
  let subject: String
  /// Grows when it occurs again: a run's time or a member's incarnation. 0 for a failing schedule.
  let occurrence: Int64
  private let fields: JSONObject
  private var job: Job?
  /// The runner of a deployment.
  private var runner: RunnerName?
  /// The webhooks that were created after it.
  var latecomers: Set<String> = []
  /// Distinguishes the message's id, if the nodes share a value that does.
  private var stamp: String?

  /// The events that a webhook can take in place of `problem.opened`.
  static let kinds: [Problem.Kind: Alert.Kind] = [.nodeDown: .nodeFailed, .scheduleFailing: .scheduleFailing]

  /// Returns the event that stands for a problem, if there is one.
  static func derived(from problem: Problem, members: [Member], schedules: ScheduleDirectory) -> AlertEvent? {
    let name = problem.subject
    switch kinds[problem.kind] {
    case .nodeFailed?:
      guard let member = members.first(where: { $0.name == MemberName(name) }) else { return nil }
      return AlertEvent(
        kind: .nodeFailed, subject: name, occurrence: Int64(clamping: member.incarnation.rawValue),
        fields: ["node": .string(name)], stamp: "\(member.profile.startedAt):\(member.incarnation.rawValue)")
    case .scheduleFailing?:
      guard let job = schedules[ScheduleName(trusted: name)]?.schedule.job else { return nil }
      let fields: JSONObject = [
        "schedule": .string(name), "runner": .string(job.runner.rawValue), "reason": .string(problem.cause),
      ]
      return AlertEvent(kind: .scheduleFailing, subject: name, occurrence: 0, fields: fields, job: job)
    default: return nil
    }
  }

  /// Returns the latest run without a job. Of consecutive skipped or refused runs, only the first counts.
  static func miss(of schedule: Schedule, in notes: ScheduleNotes) -> AlertEvent? {
    let runs = notes.runs
    let outcomes = runs.map { FiringOutcome(exactly: $0.outcome) }
    for (index, run) in runs.enumerated() {
      guard let outcome = outcomes[index], let reason = reason(for: outcome) else { continue }
      let isRepeat = index + 1 < runs.count ? outcomes[index + 1] == outcome : runs.count == ScheduleRun.maximumKept
      if isRepeat, outcome != .missed { continue }
      var fields: JSONObject = [
        "schedule": .string(schedule.name.rawValue), "runner": .string(schedule.job.runner.rawValue),
        "scheduled_at": .string("\(Timestamp(milliseconds: run.time * 1000))"), "outcome": .string(outcome.rawValue),
        "reason": .string(reason),
      ]
      // A firing that is skipped while the schedule catches up must not hide the gap.
      if let gap = notes.gap, outcome == .missed ? gap.last == run.time : gap.borders(run.time) {
        fields["missed"] = [
          "count": .int(Int64(gap.count)), "more": .bool(gap.hasMore),
          "first": .string("\(Timestamp(milliseconds: gap.first * 1000))"),
          "last": .string("\(Timestamp(milliseconds: gap.last * 1000))"),
        ]
      }
      return AlertEvent(
        kind: .scheduleMissed, subject: schedule.name.rawValue, occurrence: run.time, fields: fields,
        job: schedule.job, stamp: "\(run.time)")
    }
    return nil
  }

  /// Returns an event for each runner of the deployments that have ended lately.
  static func ends(of plans: [DeploymentPlan], at now: Timestamp) -> [AlertEvent] {
    plans.flatMap { plan -> [AlertEvent] in
      guard let outcome = plan.progress.finalOutcome, outcome != .withdrawn, let end = plan.progress.endedAt,
        end.duration(to: now) < .seconds(600)
      else { return [] }
      return plan.parts.map { part in
        // The first line has the cause, and the others a program's output.
        let reason = plan.error(for: { $0 == part.runner })?.fields(separatedBy: "\n").first?.shortened(toBytes: 500)
        let fields: JSONObject = [
          "runner": .string(part.runner.rawValue), "deployment": .string(plan.id), "number": JSON(count: part.number),
          "by": .string(plan.author.name), "commit": JSON(text: plan.terms.commit),
          "release": JSON(text: part.after.isEmpty ? nil : part.after.id), "reason": JSON(text: reason),
        ]
        return AlertEvent(
          kind: outcome == .succeeded ? .deploymentSucceeded : .deploymentFailed, subject: "\(part.runner):\(plan.id)",
          occurrence: plan.startedAt.milliseconds, fields: fields, runner: part.runner, stamp: "\(part.number)")
      }
    }
  }

  private static func reason(for outcome: FiringOutcome) -> String? {
    switch outcome {
    case .fired: nil
    case .missed: "no node could start it in time"
    case .skipped: "the previous run had not ended"
    case .refused: "its job was refused"
    }
  }

  func concerns(_ hook: Webhook) -> Bool {
    guard hook.alerts.contains(kind), !latecomers.contains(hook.name) else { return false }
    if let runner { return hook.filter.runners?.contains(runner) != false }
    guard let job else { return true }
    return hook.filter.runners?.contains(job.runner) != false && hook.filter.callerID?.isExactly(job.callerID) != false
  }

  func key(for hook: Webhook) -> Record.Subject { StoredAlert.key(.alert, hook.name, kind.rawValue, subject) }

  func alert(from node: NodeName, at now: Timestamp, dashboard: String) -> Alert {
    var data = fields
    let link = DashboardLink(dashboard)
    data["event"] = .string(kind.rawValue)
    data["at"] = .string("\(now)")
    data["reported_by"] = .string(node.rawValue)
    let page = runner.map { link.to("runners", $0.rawValue) }
    data["url"] = .string(page ?? (job == nil ? link.to("overview") : link.to("schedules", subject)))
    let prefix = kind.rawValue.split(separator: ".").joined(separator: "_")
    return Alert(id: "\(prefix):\(subject):\(stamp ?? String(now.milliseconds))", data: .object(data))
  }
}
