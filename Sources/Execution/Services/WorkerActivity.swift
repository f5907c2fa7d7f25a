import JobModel
import Synchronization

/// The calls and leases of one process of a worker service. The API writes it, and the copy reads it.
package final class WorkerActivity: Sendable {
  private struct State {
    var lastCall: ContinuousClock.Instant?
    /// When each lease was last granted or renewed.
    var leases: [WorkLease: ContinuousClock.Instant] = [:]
    var sweepThreshold = 1024
    var isClosed = false
  }

  /// A lease that is forgotten too early merely expires, like that of any other remote worker.
  private static let longestSilence = Duration.seconds(3600)

  private let state = Mutex(State())

  /// The runner of the service, and the variables that the process has from that runner's release.
  package let runner: RunnerName?
  package let variables: RunnerVariables
  /// The id of that release, if the process runs its code.
  package let releaseID: String?

  package init(of runner: RunnerName? = nil, variables: RunnerVariables = RunnerVariables(), release: String? = nil) {
    (self.runner, self.variables, releaseID) = (runner, variables, release)
  }

  /// When it last called a `work` method.
  package var lastCall: ContinuousClock.Instant? { state.withLock { $0.lastCall } }

  package func noteCall() { state.withLock { $0.lastCall = .now } }

  /// Records leases that the process is about to get, or has renewed.
  /// - Returns: `false` if the process is gone.
  @discardableResult
  package func hold(_ leases: [WorkLease], at now: ContinuousClock.Instant = .now) -> Bool {
    state.withLock { state in
      if state.isClosed { return false }
      for lease in leases { state.leases[lease] = now }
      guard state.leases.count > state.sweepThreshold else { return true }
      state.leases = state.leases.filter { $0.value.duration(to: now) < Self.longestSilence }
      state.sweepThreshold = max(state.sweepThreshold, 2 * state.leases.count)
      return true
    }
  }

  /// Forgets a lease whose end the process reports itself.
  package func release(_ lease: WorkLease) { state.withLock { $0.leases[lease] = nil } }

  /// Returns the leases that the process has left behind.
  package func close() -> [WorkLease] {
    state.withLock { state in
      state.isClosed = true
      return Array(exchange(&state.leases, with: [:]).keys)
    }
  }
}

extension WorkerActivity: Hashable {
  package static func == (a: WorkerActivity, b: WorkerActivity) -> Bool { a === b }
  package func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}
