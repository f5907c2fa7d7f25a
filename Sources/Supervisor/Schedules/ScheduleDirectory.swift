import Gossip
import Synchronization

/// The schedules of the cluster and their last firings, as the records have them: a copy that may be read anywhere.
public final class ScheduleDirectory: Sendable {
  public struct Entry: Hashable, Sendable {
    public let schedule: Schedule
    public let last: Firing?
    /// The node that made it.
    let author: MemberName?
  }

  private struct State {
    var schedules: [ScheduleName: Schedule] = [:]
    var firings: [ScheduleName: (firing: Firing, author: MemberName)] = [:]
    var observer: (@Sendable () -> Void)?
  }
  // A lock, because records are first read outside of the loop.
  private let state = Mutex(State())

  public init() {}

  public subscript(name: ScheduleName) -> Entry? {
    state.withLock { state in state.schedules[name].map { Self.entry($0, state) } }
  }

  /// By name.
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

  /// Learns a record, of whatever kind.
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
