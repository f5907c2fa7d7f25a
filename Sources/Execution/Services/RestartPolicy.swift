/// Decides when a copy starts again, and counts the failures that make a crash loop.
struct RestartPolicy {
  /// No process is healthy earlier, which bounds the rate of immediate restarts.
  static let timeUntilHealthy = Duration.seconds(1)
  /// A healthy process that fails earlier still counts towards a crash loop.
  static let timeUntilSteady = Duration.seconds(10)

  private enum Progress { case starting, healthy, steady }

  private var progress = Progress.starting
  private var failedStarts = 0
  private var earlyErrors = 0

  var failures: Int { failedStarts + earlyErrors }

  mutating func noteHealthy() { (progress, failedStarts) = (.healthy, 0) }
  mutating func noteSteady() { (progress, earlyErrors) = (.steady, 0) }

  /// Returns the delay before the next start.
  /// - Parameter isError: whether the program failed by itself, as opposed to finishing or being killed.
  mutating func noteEnd(isError: Bool) -> Duration {
    defer { progress = .starting }
    guard progress == .starting else {
      earlyErrors = progress == .healthy && isError ? earlyErrors + 1 : 0
      return .zero
    }
    failedStarts += 1
    return min(.milliseconds(125 << min(failedStarts, 8)), .seconds(30))
  }
}
