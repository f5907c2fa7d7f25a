import ExactText
import Gossip
import JSONRPC
import Registry
import Webhooks

/// What a webhook is told about one problem: first that it has opened, then that it is resolved.
struct ProblemNotice: Sendable {
  let id: String
  let kind: Problem.Kind
  let subject: String
  /// See `AlertDuty`.
  var witness: MemberName
  private(set) var isResolved = false
  /// Whether `alert` has yet to be delivered.
  var isPending: Bool
  /// The fields of the latest message. They only pass through, including those of a later version.
  private var data: JSONObject

  var reporter: MemberName { MemberName(data["reported_by"]?.stringValue ?? "") }

  var problem: Problem {
    Problem(
      kind, subject: subject, runner: data["runner"]?.stringValue.map { RunnerName(trusted: $0) },
      cause: data["cause"]?.stringValue ?? "", remedy: data["remedy"]?.stringValue ?? "")
  }

  var alert: Alert { Alert(id: "problem_\(isResolved ? "resolved" : "opened"):\(id)", data: .object(data)) }

  init(witness: MemberName, isPending: Bool, data: JSONObject) {
    func field(_ key: String) -> String { data[key]?.stringValue ?? "" }
    (id, kind, subject) = (field("problem"), Problem.Kind(rawValue: field("kind")), field("subject"))
    isResolved = Alert.Kind(rawValue: field("event")) == .problemResolved
    (self.witness, self.isPending, self.data) = (witness, isPending, data)
  }

  init(opening open: OpenProblem, for hook: Webhook, witness: MemberName, dashboard: String) {
    let problem = open.problem
    let id = StoredAlert.hash([problem.kind.rawValue, problem.subject, "\(open.since.milliseconds)"])
    let reporter = open.reporters.first { $0.member == witness } ?? open.reporters.first
    let fields: KeyValuePairs<String, String?> = [
      "event": Alert.Kind.problemOpened.rawValue, "at": "\(Timestamp.now)", "problem": id.rawValue,
      "kind": problem.kind.rawValue, "subject": problem.subject, "runner": problem.runner?.rawValue,
      "since": "\(open.since)", "cause": ErrorSummary.line(problem.cause, maximumBytes: 1000),
      "remedy": problem.remedy.shortened(toBytes: 500), "reported_by": reporter?.rawValue,
      "url": DashboardLink(dashboard).to(problem.reference),
    ]
    var data = JSONObject()
    for (key, value) in fields { if let value { data[key] = .string(value) } }
    let takesEvent = AlertEvent.kinds[problem.kind].map { hook.alerts.contains($0) } ?? false
    self.init(witness: witness, isPending: hook.alerts.contains(.problemOpened) && !takesEvent, data: data)
  }

  mutating func resolve(dashboard: String) {
    (isResolved, isPending) = (true, true)
    data["event"] = .string(Alert.Kind.problemResolved.rawValue)
    data["at"] = .string("\(Timestamp.now)")
    data["url"] = .string(DashboardLink(dashboard).to(problem.reference))
  }
}

extension DashboardLink {
  func to(_ reference: Problem.Reference) -> String {
    switch reference {
    case .job(let id): to("job", id)
    case .schedule(let name): to("schedules", name)
    case .service(let name): to("services", name)
    case .runner(let name): to("runners", name)
    case .failures(let runner): toJobs(of: runner)
    // The overview shows nodes and webhooks.
    case .webhook, .node, .cluster: to("overview")
    }
  }
}
