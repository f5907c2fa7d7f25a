import EventLoop
import Wire

/// Decides when a copy starts again, and counts the failures that make a crash loop.
struct RestartPolicy {
  /// No process is healthy earlier, which bounds the rate of immediate restarts.
  static let timeUntilHealthy = Duration.seconds(1)
  /// Failures of healthy processes count together if they lie within this time.
  private static let window = Duration.seconds(300)
  private static let shortestRecovery = Duration.seconds(10)

  private(set) var isHealthy = false
  private var failedStarts = 0
  /// When healthy processes have failed, within `window` of the last one.
  private var crashes: [ContinuousClock.Instant] = []
  private var pause = RetryDelay(from: .milliseconds(250), upTo: .seconds(30))

  /// Crashes stop counting once the copy has lasted twice as long as it did between the last three.
  func failures(at now: ContinuousClock.Instant) -> Int {
    guard let last = crashes.last else { return failedStarts }
    let latest = crashes.suffix(3)
    let longestGap = zip(latest, latest.dropFirst()).map { $0.duration(to: $1) }.max() ?? .zero
    return failedStarts + (last.duration(to: now) < max(Self.shortestRecovery, longestGap * 2) ? crashes.count : 0)
  }

  var hasCrashed: Bool { !crashes.isEmpty }

  mutating func noteHealthy() {
    (isHealthy, failedStarts) = (true, 0)
  }

  /// Returns the delay before the next start.
  /// - Parameter isError: `false` for exit status 0, with which a healthy program may recycle itself.
  /// - Parameter hasLasted: whether the process ran for the service's `healthy_after`.
  mutating func noteEnd(isError: Bool, hasLasted: Bool = true, at now: ContinuousClock.Instant) -> Duration {
    guard exchange(&isHealthy, with: false) else {
      failedStarts += 1
      return pause.next()
    }
    if isError { crashes = crashes.filter { $0.duration(to: now) <= Self.window } + [now] }
    if isError, !hasLasted { return pause.next() }
    pause.reset()
    return .zero
  }
}

// A part of `KeptCopy`.
extension RestartPolicy: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(each: isHealthy, failedStarts, crashes.map { KeptInstant($0) })
  }

  init(from reader: inout WireReader) throws(MalformedWire) {
    (isHealthy, failedStarts) = try reader.values()
    crashes = try reader.value([KeptInstant].self).map(\.instant)
  }
}
