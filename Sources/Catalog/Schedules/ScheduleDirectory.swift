import Gossip
import JobModel
import Synchronization

/// A thread-safe cache of the cluster's schedules and their latest firings, fed by replicated records.
public final class ScheduleDirectory: Sendable {
  /// A schedule together with its latest firing.
  public struct Entry: Hashable, Sendable {
    /// The current definition.
    public let schedule: Schedule
    /// The latest firing; `nil` if there has been none.
    public let last: Firing?
    /// The node that wrote `last`.
    package let author: MemberName?
  }

  /// The causes of a schedule's problems with unfinished runs.
  package struct Overdue: Equatable, Sendable {
    package var slow: String?
    package var blocked: String?

    package init() {}
  }

  private struct State {
    var schedules: [ScheduleName: Schedule] = [:]
    var firingErrors: [ScheduleName: String] = [:]
    var lateness: [ScheduleName: String] = [:]
    var overdue: [ScheduleName: Overdue] = [:]
    var problems: [ScheduleName: String] = [:]
    var observer: (@Sendable (ScheduleName) -> Void)?
    var bindings: [TemplateName: ScheduledTemplate.Binding] = [:]

    func bound(_ schedule: Schedule) -> Schedule { schedule.bound(to: schedule.template.flatMap { bindings[$0.name] }) }
  }
  // Needs a lock: at startup, `RecordKeeper` calls `learn` for the records on disk from outside the event loop.
  private let state = Mutex(State())
  private let firings = RecordCache<(firing: Firing, author: MemberName)>(Schedule.firingKind) { record in
    Firing(body: record.body).map { ($0, record.author) }
  }
  private let notesByName = RecordCache<ScheduleNotes>(of: ScheduleNotes.kinds) { notes, record in
    notes = notes ?? ScheduleNotes()
    notes?.learn(record)
  }

  /// The few schedules that have had a backfill.
  private let backfilled = RecordCache<Void>(.backfill) { _ in () }
  package let streaks = RecordCache<FailureStreak>(.failureStreak) { try? FailureStreak(wireBytes: $0.body) }
  package let runNotes = RunNotes()
  package let recentFirings = RecentFirings()
  package let changeLog = ScheduleChangeLog()

  /// Creates an empty directory.
  public init() {}

  /// The entry for a schedule; `nil` if it is unknown or was removed.
  public subscript(name: ScheduleName) -> Entry? { state.withLock { $0.schedules[name] }.map(entry) }

  /// All entries, sorted by name.
  public var all: [Entry] { definitions.values.map(entry).sorted { $0.schedule.name < $1.schedule.name } }

  /// The schedules without their firings.
  package var definitions: [ScheduleName: Schedule] { state.withLock { $0.schedules } }

  /// Returns a schedule's notes, which are empty if it is unknown.
  package func notes(of name: ScheduleName) -> ScheduleNotes { notesByName[name.rawValue] ?? ScheduleNotes() }

  package var backfills: [ScheduleName: BackfillStatus] {
    var found: [ScheduleName: BackfillStatus] = [:]
    for name in backfilled.all.keys.map({ ScheduleName(trusted: $0.rawValue) }) {
      found[name] = notes(of: name).backfill
    }
    return found
  }

  /// The failing schedules with their reasons, as `ScheduleMonitor` last found them.
  package var problems: [ScheduleName: String] {
    get { state.withLock { $0.problems } }
    set { state.withLock { $0.problems = newValue } }
  }

  /// Why this node's latest firing of a schedule failed, unless the schedule has changed since.
  package func firingError(of schedule: Schedule) -> String? { state.withLock { $0.firingErrors[schedule.name] } }

  package func setFiringError(_ reason: String?, of name: ScheduleName) {
    state.withLock { $0.firingErrors[name] = reason }
  }

  /// Why the jobs of a schedule do not start, if this node owns its runner.
  package func lateness(of name: ScheduleName) -> String? { state.withLock { $0.lateness[name] } }

  package func setLateness(_ reason: String?, of name: ScheduleName) { state.withLock { $0.lateness[name] = reason } }

  /// Covers the schedules whose runner this node owns.
  package var overdue: [ScheduleName: Overdue] { state.withLock { $0.overdue } }

  package func setOverdue(_ found: Overdue, of name: ScheduleName) {
    state.withLock { $0.overdue[name] = found == Overdue() ? nil : found }
  }

  /// Returns the failures of an active schedule, if they are a problem.
  package func lastingFailure(of name: ScheduleName) -> FailureStreak? {
    guard let streak = streaks[name.rawValue], streak.isProblem, self[name]?.schedule.isPaused == false else {
      return nil
    }
    // An owner of version 0.3.0 records the outcomes, but does not end the streak.
    return notes(of: name).lastSuccess ?? 0 < streak.times[0] ? streak : nil
  }

  private func entry(_ schedule: Schedule) -> Entry {
    let last = firings[schedule.name.rawValue]
    return Entry(schedule: schedule, last: last?.firing, author: last?.author)
  }

  /// Returns a schedule with the runners of its current template, if it has one.
  func bound(_ schedule: Schedule) -> Schedule { state.withLock { $0.bound(schedule) } }

  /// Like `learn`, and also follows the changes of templates, which `templates` must have learned first.
  package func learn(_ record: Record, templates: TemplateDirectory) {
    runNotes.learn(record)
    recentFirings.learn(record)
    guard record.kind == .template else { return learn(record) }
    let name = TemplateName(trusted: record.name.rawValue)
    let binding = templates[name].map(ScheduledTemplate.Binding.init)
    let changed = state.withLock { state -> [ScheduleName] in
      state.bindings[name] = binding
      let users = state.schedules.values.filter { $0.template?.name == name }
      for schedule in users {
        state.schedules[schedule.name] = schedule.bound(to: binding)
        state.firingErrors[schedule.name] = nil
      }
      return users.map(\.name)
    }
    let observer = state.withLock { $0.observer }
    for name in changed {
      changeLog.add(name)
      observer?(name)
    }
  }

  /// Applies a schedule, firing or note record. Ignores records of other kinds.
  public func learn(_ record: Record) {
    streaks.learn(record)
    backfilled.learn(record)
    let isCached = firings.learn(record) || notesByName.learn(record)
    guard isCached || record.kind == Schedule.kind, let name = try? ScheduleName(record.name.rawValue) else { return }
    guard [Schedule.kind, .scheduleProblem, .scheduleTriggers, .backfill, .backfillProgress].contains(record.kind)
    else { return changeLog.add(name) }
    let observer = state.withLock { state in
      if record.kind == Schedule.kind {
        let schedule = record.isRemoved ? nil : Schedule(name: name, body: record.body)
        if let schedule { state.schedules[name] = state.bound(schedule) } else { state.schedules[name] = nil }
        state.firingErrors[name] = nil
      }
      return state.observer
    }
    changeLog.add(name)
    observer?(name)
  }

  /// - Parameter observer: called whenever a schedule, its problem, its triggers or its backfill have changed.
  package func observe(_ observer: @escaping @Sendable (ScheduleName) -> Void) {
    state.withLock { $0.observer = observer }
  }
}
