import JobModel

/// Decides how many jobs a window holds, from how a runner's recent jobs with the same executor have fared.
///
/// The size follows the number of short successes in a row. That bounds the writes that are wasted when a job turns out
/// to be slow or fails, and the jobs behind it return to their queue.
package struct WindowSizes: Sendable {
  private struct Recent {
    var streak = 0
    /// Moving averages.
    var seconds: Double
    var bytes: Double
    var lastEnd: ContinuousClock.Instant
  }

  private var kinds: [ExecutorName: Recent] = [:]

  /// How many successes earn one place in a window.
  private static let successesPerJob = 4
  private static let longestStreak = 2 * successesPerJob * LeaseWindow.maximumJobs
  private static let memory = Duration.seconds(60)
  /// The expected size of a window's jobs together, which a worker receives in one response.
  private static let plannedBytes = 256.0 * 1024
  private static let maximumKinds = 64

  package init() {}

  package func size(for executor: ExecutorName, at now: ContinuousClock.Instant) -> Int {
    guard let recent = kinds[executor], now - recent.lastEnd < Self.memory else { return 1 }
    let fitting = min(LeaseWindow.plannedTime / .seconds(1) / recent.seconds, Self.plannedBytes / recent.bytes)
    return max(1, min(recent.streak / Self.successesPerJob, Int(min(fitting, Double(LeaseWindow.maximumJobs)))))
  }

  package mutating func noteSuccess(
    of executor: ExecutorName, took duration: Duration, bytes: Int, at now: ContinuousClock.Instant
  ) {
    guard duration < LeaseWindow.longestTime else { return noteSetback(of: executor) }
    let (seconds, bytes) = (max(duration / .seconds(1), 1e-6), Double(max(bytes, 1)))
    var recent = Recent(seconds: seconds, bytes: bytes, lastEnd: now)
    if let earlier = kinds[executor], now - earlier.lastEnd < Self.memory {
      recent.streak = earlier.streak
      recent.seconds = earlier.seconds + (seconds - earlier.seconds) / 32
      recent.bytes = earlier.bytes + (bytes - earlier.bytes) / 32
    } else if kinds.count >= Self.maximumKinds {
      kinds = [:]
    }
    recent.streak = min(recent.streak + 1, Self.longestStreak)
    kinds[executor] = recent
  }

  /// Notes a job that has come back without having run.
  package mutating func noteReturn(of executor: ExecutorName) {
    guard let streak = kinds[executor]?.streak else { return }
    kinds[executor]?.streak = max(0, streak - Self.successesPerJob)
  }

  /// Notes a job that was slow, has failed or was lost.
  package mutating func noteSetback(of executor: ExecutorName) { kinds[executor] = nil }
}
