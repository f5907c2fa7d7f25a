import ExactText
import Gossip
import Registry
import Webhooks

/// Works out, round by round and without I/O, what each webhook should know and which records this node writes for it.
struct AlertPlanner {
  typealias Key = Record.Subject

  /// What a node knows in one round.
  struct Situation {
    let hooks: [Webhook]
    let alerts: [StoredAlert]
    let events: [AlertEvent]
    /// `nil` while no webhook takes problems.
    let survey: ProblemSurvey?
    let isSurveyNew: Bool
    /// Includes this node.
    let present: Set<MemberName>
    /// The nodes that are not present, but hold a lease on the shared store.
    let cutOff: Set<MemberName>
    let now: Timestamp
  }

  struct Write {
    let key: Key
    let expected: Record?
    /// `nil` removes the record.
    let body: [UInt8]?
  }

  /// Something that a webhook should know.
  private struct Matter {
    let webhook: String
    let finding: AlertDuty.Finding
    /// Returns the record that announces it.
    let announcement: () -> StoredAlert.Content
  }

  /// A schedule fails briefly whenever its runner is between two owners.
  private static let roundsToFail = 5
  private static let kindsOfSchedules: Set<Problem.Kind> = [
    .scheduleFailing, .scheduleBlocked, .scheduleSlow, .scheduleRunsFailing,
  ]

  private let node: NodeName
  private let dashboard: String
  private let schedules: ScheduleDirectory
  private var duty: AlertDuty
  private var isolation: Isolation
  private var flapping = Flapping()

  init(node: NodeName, dashboard: String, schedules: ScheduleDirectory, ignoring occurrences: [Key: Int64] = [:]) {
    (self.node, self.dashboard, self.schedules) = (node, dashboard, schedules)
    duty = AlertDuty(node: node.member, ignoring: occurrences)
    isolation = Isolation(node: node.member)
  }

  mutating func writes(in situation: Situation) -> [Write] {
    let hooks = Dictionary(situation.hooks.map { ($0.name, $0) }) { $1 }
    let standings = situation.survey?.standings ?? [:]
    var stored: [Key: StoredAlert] = [:]
    for alert in situation.alerts where hooks[alert.webhook]?.takes(alert) == true {
      if alert.notice == nil || situation.survey != nil { stored[alert.record.subject] = alert }
    }
    let open = situation.alerts.filter { $0.notice?.isResolved == false }
    isolation.update(standings: standings, cutOff: situation.cutOff)
    flapping.update(open: Set(open.map(\.record.subject)))
    // An event that stands for `problem.opened` is not repeated while that problem is open.
    let lasting = Set(open.compactMap(\.eventKey))
    var current: [Key: Matter] = [:]
    for hook in situation.hooks {
      let problems = problems(in: situation, for: hook, stored: stored)
      current.merge(problems) { $1 }
      current.merge(events(in: situation, for: hook, problems: problems, stored: stored, lasting: lasting)) { $1 }
    }
    let known = stored.mapValues { alert in
      var known = AlertDuty.Stored(alert)
      if let notice = alert.notice, standings[MemberName(notice.subject)] == .removed { known.needsJobs = false }
      if let notice = alert.notice, hooks[alert.webhook]?.tellsPeopleOfProblems == true {
        known.quietRounds = flapping.quietRounds(of: alert.record.subject, notice.kind)
      }
      return known
    }
    let steps = duty.steps(
      current: current.mapValues(\.finding), stored: known, present: situation.present, standings: standings,
      cutOff: situation.cutOff)
    // Events sort first: a failed node often explains the problems. An older survey is no reason to write a notice.
    return steps.sorted { $0.key < $1.key }.compactMap { key, step in
      guard key.kind == .alert || situation.isSurveyNew, step != .end || !lasting.contains(key),
        let webhook = current[key]?.webhook ?? stored[key]?.webhook
      else { return nil }
      var notice = stored[key]?.notice
      func write(_ body: [UInt8]?) -> Write { Write(key: key, expected: stored[key]?.record, body: body) }
      switch step {
      case .raise: return write(current[key]?.announcement().body(for: webhook))
      case .adopt: return write(stored[key]?.record.body)
      case .follow: if let witness = current[key]?.finding.witnesses.first { notice?.witness = witness }
      case .end:
        guard hooks[webhook]?.alerts.contains(.problemResolved) == true else { return write(nil) }
        notice?.resolve(dashboard: dashboard)
      }
      return write(notice.map { StoredAlert.Content.notice($0).body(for: webhook) })
    }
  }

  /// - Parameter lasting: the events whose problems are open.
  private func events(
    in situation: Situation, for hook: Webhook, problems: [Key: Matter], stored: [Key: StoredAlert], lasting: Set<Key>
  ) -> [Key: Matter] {
    var matters: [Key: Matter] = [:]
    for event in situation.events where event.concerns(hook) {
      let key = event.key(for: hook)
      var finding = AlertDuty.Finding(occurrence: event.occurrence)
      if hook.tellsPeopleOfProblems, let kind = AlertEvent.kinds.first(where: { $0.value == event.kind })?.key {
        // It is sent exactly when `problem.opened` would be.
        let problem = problems[hook.noticeKey(kind, event.subject)]
        finding.isHeldBack = lasting.contains(key) ? stored[key] != nil : problem?.finding.isHeldBack != false
      } else if event.kind == .scheduleFailing, !lasting.contains(key) {
        finding.delay = Self.roundsToFail
      }
      matters[key] = Matter(webhook: hook.name, finding: finding) { [node, dashboard] in
        .event(occurrence: event.occurrence, pending: event.alert(from: node, at: situation.now, dashboard: dashboard))
      }
    }
    return matters
  }

  private func problems(in situation: Situation, for hook: Webhook, stored: [Key: StoredAlert]) -> [Key: Matter] {
    guard var problems = situation.survey?.problems, hook.takesProblems else { return [:] }
    if hook.isForPeople { problems = Self.bySchedule(problems) }
    if hook.tellsPeopleOfProblems, let own = isolation.problem {
      problems.append((OpenProblem(problem: own, since: situation.now, reporters: [node]), [node.member]))
    }
    let isReportedDown = stored[hook.noticeKey(.nodeDown, node.rawValue)]?.notice?.isResolved == false
    var matters: [Key: Matter] = [:]
    for (open, witnesses) in problems {
      let key = hook.noticeKey(open.problem.kind, open.problem.subject)
      guard stored[key] != nil || concerns(open.problem, hook), let witness = witnesses.first else { continue }
      // For a moment after a partition, a peer still reports the members of this side.
      let isHearsay =
        open.problem.kind == .nodeDown && !open.reporters.contains(node) && situation.present.contains(witness)
      let isHeldBack = hook.tellsPeopleOfProblems && isolation.holdsBack(open, isReportedDown: isReportedDown)
      let finding = AlertDuty.Finding(witnesses: witnesses, isHeldBack: isHearsay || isHeldBack)
      matters[key] = Matter(webhook: hook.name, finding: finding) { [dashboard] in
        .notice(ProblemNotice(opening: open, for: hook, witness: witness, dashboard: dashboard))
      }
    }
    // A displaced notice has a record of another name.
    for (name, alert) in stored where alert.webhook == hook.name {
      if let notice = alert.notice { matters[name] = matters[hook.noticeKey(notice.kind, notice.subject)] }
    }
    return matters
  }

  /// Keeps one lost or returned run of each schedule, under the schedule's name. A node can fail with a long backlog.
  private static func bySchedule(_ problems: [(OpenProblem, [MemberName])]) -> [(OpenProblem, [MemberName])] {
    var seen: [Problem.Kind: Set<ScheduleName>] = [:]
    return problems.compactMap { open, witnesses in
      let run = open.problem
      guard run.kind == .runLost || run.kind == .runOutOfOrder,
        let (schedule, _) = Schedule.firing(of: JobID(trusted: run.subject))
      else { return (open, witnesses) }
      guard seen[run.kind, default: []].insert(schedule).inserted else { return nil }
      let problem = Problem(
        run.kind, subject: schedule.rawValue, runner: run.runner, cause: "\(run.subject): \(run.cause)",
        remedy: "\(run.remedy); `cluster status` lists all such runs")
      return (OpenProblem(problem: problem, since: open.since, reporters: open.reporters), witnesses)
    }
  }

  /// Problems of nodes concern every webhook, like `node.failed`.
  private func concerns(_ problem: Problem, _ hook: Webhook) -> Bool {
    if let runner = problem.runner, hook.filter.runners?.contains(runner) == false { return false }
    guard Self.kindsOfSchedules.contains(problem.kind), let caller = hook.filter.callerID else { return true }
    return schedules[ScheduleName(trusted: problem.subject)]?.schedule.job.callerID.isExactly(caller) == true
  }
}

extension Webhook {
  var takesProblems: Bool { !alerts.isDisjoint(with: [.problemOpened, .problemResolved]) }

  func takes(_ alert: StoredAlert) -> Bool { alert.notice == nil || takesProblems }

  fileprivate var tellsPeopleOfProblems: Bool { isForPeople && alerts.contains(.problemOpened) }

  fileprivate func noticeKey(_ kind: Problem.Kind, _ subject: String) -> Record.Subject {
    StoredAlert.key(.problemNotice, name, kind.rawValue, subject)
  }
}
