import Gossip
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
    let author: MemberName?
  }

  private struct State {
    var schedules: [ScheduleName: Schedule] = [:]
    var firings: [ScheduleName: (firing: Firing, author: MemberName)] = [:]
    var observer: (@Sendable () -> Void)?
  }
  // Needs a lock: at startup, `RecordKeeper` calls `learn` for the records on disk from outside the event loop.
  private let state = Mutex(State())

  /// Creates an empty directory.
  public init() {}

  /// The entry for a schedule; `nil` if it is unknown or was removed.
  public subscript(name: ScheduleName) -> Entry? {
    state.withLock { state in state.schedules[name].map { Self.entry($0, state) } }
  }

  /// All entries, sorted by name.
  public var all: [Entry] {
    state.withLock { state in state.schedules.values.map { Self.entry($0, state) } }
      .sorted { $0.schedule.name < $1.schedule.name }
  }

  /// The schedules without their firings.
  var definitions: [ScheduleName: Schedule] { state.withLock { $0.schedules } }

  private static func entry(_ schedule: Schedule, _ state: State) -> Entry {
    let last = state.firings[schedule.name]
    return Entry(schedule: schedule, last: last?.firing, author: last?.author)
  }

  /// Applies a schedule or firing record. Ignores records of other kinds.
  public func learn(_ record: Record) {
    guard record.kind == Schedule.kind || record.kind == Schedule.firingKind,
      let name = try? ScheduleName(record.name.rawValue)
    else { return }
    let observer = state.withLock { state in
      if record.kind == Schedule.kind {
        state.schedules[name] = record.isRemoved ? nil : Schedule(name: name, body: record.body)
      } else {
        state.firings[name] = record.isRemoved ? nil : Firing(body: record.body).map { ($0, record.author) }
      }
      return state.observer
    }
    if record.kind == Schedule.kind { observer?() }
  }

  /// - Parameter observer: called whenever a schedule has changed.
  func observe(_ observer: @escaping @Sendable () -> Void) { state.withLock { $0.observer = observer } }
}
