/// A snapshot of one copy of a service.
package struct CopyStatus: Hashable, Sendable {
  package enum State: String, Sendable {
    /// Its node is still preparing its code.
    case preparing
    case starting
    /// It has run for a second and passed its check, if it has one.
    case healthy
    /// It waits for its next start.
    case backoff
    case stopping
    case stopped
  }

  /// Whether a worker has called a `work` method.
  package enum FirstCall: Sendable {
    /// It has not, and may be a program that only submits jobs.
    case optional
    /// Like `optional`, but the node has not watched it for long enough to tell.
    case unknown
    /// It is not healthy until it does, or has run for so long that it seems only to submit jobs.
    case likely
    /// It is not healthy until it does.
    case awaited
    case made
    /// It was awaited in vain.
    case missed

    package var delaysHealth: Bool { self == .likely || self == .awaited }

    /// What is expected of the copy that replaces this one.
    package var ofSuccessor: FirstCall {
      switch self {
      case .made, .awaited: .awaited
      case .likely, .unknown: .likely
      case .optional, .missed: .optional
      }
    }
  }

  package var state = State.starting
  /// A restart in place forgets it, until the worker's next call.
  package var firstCall = FirstCall.optional
  /// The process ID of its launcher, while it runs.
  package var launcher: Int32?
  /// When the current process executed its program.
  package var started: ContinuousClock.Instant?
  package var restarts = 0
  /// The recent failures; see `RestartPolicy`.
  package var failures = 0
  /// All failures since the copy was made.
  package var totalFailures = 0
  /// Whether one of them was that of a healthy process.
  package var hasCrashed = false
  /// Since when it has been healthy without a failure or a failed check. An exit with status 0 is neither.
  package var healthySince: ContinuousClock.Instant?
  /// The files that were replaced since its confined process started, and which that can no longer open.
  package var lostPaths: [String] = []
  /// Those that were created since, and which it cannot open either. A restart in place forgets them.
  package var newPaths: [String] = []
  /// How long the longest of its ended processes ran. A restart in place forgets it.
  var longestEndedRun = Duration.zero
  /// Since when it has been trying to execute its program.
  package var launchingSince: ContinuousClock.Instant?
  /// Whether it was restarted without a delay after its latest failure.
  package var restartsImmediately = false
  /// Whether any of its processes has executed the program.
  package var hasLaunched = false
  /// Whether any of its processes became healthy.
  package var wasHealthy = false
  /// How the last process ended, with its last error lines, masked.
  package var lastError: String?

  package var uptime: Duration? { started?.duration(to: .now) }
  /// How long a single one of its processes has run at most.
  package var longestRun: Duration { max(longestEndedRun, uptime ?? .zero) }
  package var isCrashLooping: Bool { failures >= 3 }
}
