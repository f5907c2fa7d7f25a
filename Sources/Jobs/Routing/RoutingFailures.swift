import EventLoop

/// The runners to whose owners this node could not deliver a call, until a probe gets through.
package struct RoutingFailures {
  private struct Entry {
    let since: ContinuousClock.Instant
    var latest: ContinuousClock.Instant
    var error: SupervisorError
    /// An owner that the store has fenced still answers probes, so they prove nothing soon after it has refused a call.
    var refusedAt: ContinuousClock.Instant?
  }

  private static let patience = Duration.seconds(TestDelays.capped(60))
  private static let doubtAfterRefusal = patience / 4

  private var entries: [RunnerName: Entry] = [:]

  package var runners: [RunnerName] { Array(entries.keys) }

  /// Ignores the errors that show a working owner, such as a limit.
  mutating func noteCall(to runner: RunnerName, failedWith error: SupervisorError, at now: ContinuousClock.Instant) {
    guard error.isRoutingFailure(of: runner) else { return }
    if entries[runner] == nil { entries[runner] = Entry(since: now, latest: now, error: error) }
    if !error.isUnreachable { entries[runner]?.refusedAt = now }
    noteProbe(of: runner, error: error, at: now)
  }

  package mutating func noteProbe(of runner: RunnerName, error: SupervisorError?, at now: ContinuousClock.Instant) {
    if let error, error.isRoutingFailure(of: runner) {
      entries[runner]?.latest = now
      entries[runner]?.error = error
    } else if entries[runner]?.refusedAt.map({ now - $0 >= Self.doubtAfterRefusal }) != false {
      entries[runner] = nil
    }
  }

  package mutating func forget(_ runner: RunnerName) { entries[runner] = nil }

  /// The runners that have been unavailable for a minute, with the latest error.
  package var lasting: [RunnerName: SupervisorError] {
    entries.compactMapValues { $0.latest - $0.since >= Self.patience ? $0.error : nil }
  }
}

extension SupervisorError {
  fileprivate func isRoutingFailure(of runner: RunnerName) -> Bool { isUnreachable || awaitsOwner(of: runner) }
}
