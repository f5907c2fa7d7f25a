import Synchronization

/// The clock for a store's timestamps: this machine's, or the database's, extrapolated from its latest reading.
public final class StoreTime: Sendable {
  private struct Reading {
    let time: Timestamp
    let at: ContinuousClock.Instant
  }
  private let reading = Mutex<Reading?>(nil)

  /// Creates a clock that follows this machine's until `set` is called.
  public init() {}

  /// The latest reading plus the monotonic time since; this machine's time if there is no reading.
  public var now: Timestamp {
    guard let reading = reading.withLock({ $0 }) else { return .now }
    return reading.time + reading.at.duration(to: .now)
  }

  /// Synchronizes the clock to a time just read from the database.
  public func set(_ time: Timestamp) { reading.withLock { $0 = Reading(time: time, at: .now) } }
}

extension Timestamp {
  /// Adds a duration, truncated to whole milliseconds.
  public static func + (time: Timestamp, duration: Duration) -> Timestamp {
    Timestamp(milliseconds: time.milliseconds + Int64(duration / .milliseconds(1)))
  }

  /// Returns the time from this instant to `other`; negative if `other` is earlier.
  public func duration(to other: Timestamp) -> Duration { .milliseconds(other.milliseconds - milliseconds) }
}
