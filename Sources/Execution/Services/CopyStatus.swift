/// A snapshot of one copy of a service.
package struct CopyStatus: Hashable, Sendable {
  package enum State: String, Sendable {
    case starting
    /// It has run for a second and passed its check, if it has one.
    case healthy
    /// It waits for its next start.
    case backoff
    case stopping
    case stopped
  }

  package var state = State.starting
  /// The process ID of its launcher, while it runs.
  package var launcher: Int32?
  /// When the current process started.
  package var started: ContinuousClock.Instant?
  package var restarts = 0
  /// The starts in a row that did not last.
  package var failures = 0
  /// Whether any of its processes became healthy.
  package var wasHealthy = false
  /// How the last process ended, with its last error lines, masked.
  package var lastError: String?

  package var uptime: Duration? { started?.duration(to: .now) }
  package var isCrashLooping: Bool { failures >= 3 }
}
