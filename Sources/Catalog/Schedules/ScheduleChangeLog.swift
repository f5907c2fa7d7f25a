import JobModel
import Synchronization

/// The schedules whose records have changed lately. Each reader remembers how far it has read.
package final class ScheduleChangeLog: Sendable {
  private struct State {
    var count: UInt64 = 0
    var names: [ScheduleName] = []
  }
  private let state = Mutex(State())
  private static let capacity = 4096

  func add(_ name: ScheduleName) {
    state.withLock { state in
      if state.names.count == Self.capacity { state.names.removeFirst(Self.capacity / 2) }
      state.count += 1
      state.names.append(name)
    }
  }

  /// - Parameter count: from the result of the previous call.
  /// - Returns: `nil` as the names if the log does not reach back that far.
  package func changes(since count: UInt64?) -> (names: Set<ScheduleName>?, count: UInt64) {
    state.withLock { state in
      guard let count, state.count - count <= UInt64(state.names.count) else { return (nil, state.count) }
      return (Set(state.names.suffix(Int(state.count - count))), state.count)
    }
  }
}
