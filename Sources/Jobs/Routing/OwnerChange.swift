// Calls that fail only because a runner is changing owner.

extension Router {
  /// How long a call waits for a runner to get a new owner.
  static var takeoverTime: Duration { .seconds(3) }

  /// Repeats a failed call whenever the cluster changes, or after `pause`.
  /// - Parameter deadline: `nil` for `takeoverTime` after the first error.
  package nonisolated func retrying<Value>(
    until deadline: ContinuousClock.Instant? = .now + Router.takeoverTime, pause: Duration = .milliseconds(100),
    _ call: () async throws(SupervisorError) -> Value, when shouldRetry: (SupervisorError) -> Bool
  ) async throws(SupervisorError) -> Value {
    var deadline = deadline
    while true {
      do throws(SupervisorError) { return try await call() } catch {
        let end = deadline ?? .now + Self.takeoverTime
        deadline = end
        guard shouldRetry(error), ContinuousClock.now < end, await view.change(within: pause) else { throw error }
      }
    }
  }
}

extension SupervisorError {
  /// For a call about a running job whose lease the next owner of its runner has yet to resume.
  package static func awaitingOwner(_ job: JobID) -> SupervisorError {
    .store(.unavailable("job \(job) waits for the next owner of its runner", retryAfterMilliseconds: 500))
  }

  /// Whether the call was certainly not carried out, and the runner's next owner may do it.
  /// - Parameter runner: `nil` for any.
  package func awaitsOwner(of runner: RunnerName? = nil) -> Bool {
    switch self {
    case .runnerNotFound(let name): runner == nil || runner == name
    case .nodeNotReached, .stopping, .joining: true
    default: false
    }
  }

  /// Like `awaitsOwner`, for a call about an existing job, which may be following its runner.
  package var awaitsHolder: Bool {
    switch self {
    case .moving, .store(.fenced): true
    default: awaitsOwner()
    }
  }

  /// Whether a node that was called about a running job neither holds it nor owns its runner.
  var deniesHolding: Bool {
    switch self {
    case .moving, .runnerNotFound: true
    default: false
    }
  }
}

extension Router {
  /// Repeats a wait that the restart of another node has cut off.
  package nonisolated func outlastingRestarts<Value>(_ wait: () async throws(SupervisorError) -> Value)
    async throws(SupervisorError) -> Value
  {
    while true {
      do throws(SupervisorError) { return try await wait() } catch {
        guard await isCutOffByRestart(error) else { throw forClient(error) }
      }
    }
  }

  package nonisolated func isCutOffByRestart(_ error: SupervisorError) async -> Bool {
    guard case .callLost(let peer, _) = error else { return false }
    return await view.cluster?.restarting[peer.member] != nil
  }
}
