import ExactText
import Gossip
import JSONRPC
import Supervisor
import Webhooks

/// What one webhook is told about one problem. Its record is removed once the resolution is delivered.
struct ProblemNotice: Sendable {
  let webhook: String
  /// See `ProblemDuty`.
  var witness: MemberName
  var isPending: Bool
  /// The latest message.
  private var data: JSONObject

  var problemID: String { field("problem") }
  /// Where it was first written.
  var recordName: ExactText { AlertCondition.hash([webhook, field("kind"), field("subject")]) }
  var isResolved: Bool { field("event") == Alert.Kind.problemResolved.rawValue }
  var isAboutAbsence: Bool { field("kind") == Problem.Kind.nodeDown.rawValue }
  var isAboutOutcomes: Bool { field("kind") == Problem.Kind.nodeFailsJobs.rawValue }

  var alert: Alert {
    Alert(id: "problem_\(isResolved ? "resolved" : "opened"):\(problemID)", data: .object(data))
  }

  /// The record of the event that reports the same as `problem.opened`, if there is one.
  var twinRecordName: ExactText? { twin.map { AlertCondition.hash([webhook, $0.rawValue, field("subject")]) } }

  private var twin: Alert.Kind? {
    isAboutAbsence ? .nodeFailed : field("kind") == Problem.Kind.scheduleFailing.rawValue ? .scheduleFailing : nil
  }

  var body: [UInt8] {
    let json: JSON = [
      "webhook": .string(webhook), "witness": .string(witness.rawValue), "pending": .bool(isPending),
      "data": .object(data),
    ]
    return json.serialized()
  }

  init?(_ record: Record) {
    guard !record.isRemoved, let json = try? JSON.parse(record.body), let webhook = json["webhook"]?.stringValue,
      let witness = json["witness"]?.stringValue, let data = json["data"]?.objectValue
    else { return nil }
    self.webhook = webhook
    self.witness = MemberName(witness)
    self.data = data
    isPending = json["pending"]?.boolValue == true
  }

  init(opening open: OpenProblem, for hook: Webhook, witness: MemberName, dashboard: String) {
    let problem = open.problem
    let id = AlertCondition.hash([problem.kind.rawValue, problem.subject, "\(open.since.milliseconds)"])
    let reporter = open.reporters.first { $0.member == witness } ?? open.reporters.first
    webhook = hook.name
    self.witness = witness
    isPending = hook.alerts.contains(.problemOpened)
    data = JSONObject()
    let fields: KeyValuePairs<String, String?> = [
      "event": Alert.Kind.problemOpened.rawValue, "at": "\(Timestamp.now)", "problem": id.rawValue,
      "kind": problem.kind.rawValue, "subject": problem.subject, "runner": problem.runner?.rawValue,
      "since": "\(open.since)", "cause": ErrorSummary.line(problem.cause, maximumBytes: 1000),
      "remedy": problem.remedy.shortened(toBytes: 500), "reported_by": reporter?.rawValue,
      "url": "\(dashboard)/#/overview",
    ]
    for (key, value) in fields { if let value { data[key] = .string(value) } }
    if let twin, hook.alerts.contains(twin) { isPending = false }
  }

  mutating func resolve(dashboard: String) {
    data["event"] = .string(Alert.Kind.problemResolved.rawValue)
    data["at"] = .string("\(Timestamp.now)")
    data["url"] = .string("\(dashboard)/#/overview")
    isPending = true
  }

  private func field(_ key: String) -> String { data[key]?.stringValue ?? "" }
}
