import ExactText
import Gossip
import JSONRPC
import Supervisor
import Webhooks

/// Something that is wrong with a schedule or a node, as this node sees it.
struct AlertCondition: Sendable {
  let kind: Alert.Kind
  /// The name of the schedule or node.
  let subject: String
  /// Grows when the condition occurs again: a run's time or a member's incarnation. 0 for a failing schedule.
  let occurrence: Int64
  private let fields: JSONObject
  private var job: Job?
  /// Distinguishes the message's id, if the nodes share a value that does.
  private var stamp: String?

  private static let reasonsByOutcome = [
    "missed": "no node could start it in time", "skipped": "the previous run had not ended",
    "refused": "its job was refused",
  ]

  static func all(in members: [Member]) -> [AlertCondition] {
    members.filter { $0.state == .failed }.map { member in
      AlertCondition(
        kind: .nodeFailed, subject: member.name.rawValue, occurrence: Int64(clamping: member.incarnation.rawValue),
        fields: ["node": .string(member.name.rawValue)],
        stamp: "\(member.profile.startedAt):\(member.incarnation.rawValue)")
    }
  }

  static func all(in schedules: ScheduleDirectory) -> [AlertCondition] {
    let problems = schedules.problems
    var conditions: [AlertCondition] = []
    for schedule in schedules.all.map(\.schedule) {
      let name = schedule.name.rawValue
      var fields: JSONObject = ["schedule": .string(name), "runner": .string(schedule.job.runner.rawValue)]
      if let problem = problems[schedule.name] {
        fields["reason"] = .string(problem)
        conditions.append(
          AlertCondition(kind: .scheduleFailing, subject: name, occurrence: 0, fields: fields, job: schedule.job))
      }
    }
    return conditions
  }

  /// Returns the latest run without a job. Of consecutive skipped or refused runs, only the first counts.
  /// - Parameter runs: newest first.
  static func miss(of schedule: Schedule, in runs: [ScheduleRun]) -> AlertCondition? {
    for (index, run) in runs.enumerated() {
      guard let reason = reasonsByOutcome[run.outcome] else { continue }
      let isRepeat =
        index + 1 < runs.count ? runs[index + 1].outcome == run.outcome : runs.count == ScheduleRun.maximumKept
      if isRepeat, run.outcome != "missed" { continue }
      let fields: JSONObject = [
        "schedule": .string(schedule.name.rawValue), "runner": .string(schedule.job.runner.rawValue),
        "scheduled_at": .string("\(Timestamp(milliseconds: run.time * 1000))"), "outcome": .string(run.outcome),
        "reason": .string(reason),
      ]
      return AlertCondition(
        kind: .scheduleMissed, subject: schedule.name.rawValue, occurrence: run.time, fields: fields,
        job: schedule.job, stamp: "\(run.time)")
    }
    return nil
  }

  func concerns(_ hook: Webhook) -> Bool {
    guard hook.alerts.contains(kind) else { return false }
    guard let job else { return true }
    return hook.filter.runners?.contains(job.runner) != false && hook.filter.callerID?.isExactly(job.callerID) != false
  }

  func recordName(for hook: Webhook) -> ExactText { Self.hash([hook.name, kind.rawValue, subject]) }

  /// An FNV-1a hash, because the names together can exceed the length of a record's name.
  static func hash(_ names: [String]) -> ExactText {
    let bytes = names.joined(separator: "\n").utf8
    let hash = bytes.reduce(0xCBF2_9CE4_8422_2325 as UInt64) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 }
    return ExactText(String(hash, radix: 16))
  }

  func alert(from node: NodeName, at now: Timestamp, dashboard: String) -> Alert {
    var data = fields
    data["event"] = .string(kind.rawValue)
    data["at"] = .string("\(now)")
    data["reported_by"] = .string(node.rawValue)
    data["url"] = .string("\(dashboard)/#/\(job == nil ? "overview" : "schedules")")
    let prefix = kind.rawValue.split(separator: ".").joined(separator: "_")
    return Alert(id: "\(prefix):\(subject):\(stamp ?? String(now.milliseconds))", data: .object(data))
  }
}
