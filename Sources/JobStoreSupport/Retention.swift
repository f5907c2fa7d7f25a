/// How long finished jobs are kept.
public struct Retention: Sendable {
  /// Jobs that ended more than this many days ago are deleted; 0 disables the age limit.
  public var days: Double
  /// The maximum number of finished jobs to keep; the oldest are deleted first.
  public var maximumJobs: Int
  /// The most live data to keep, in bytes; `nil` for the default. The node applies this limit, not the store.
  package var maximumBytes: Int?
  /// How many of the most recent job steps stay in a node's event log.
  public var events: Int
  /// How often a store looks for jobs to delete.
  public var interval: Duration

  /// Creates a policy that deletes a finished job once either the age limit or the count limit is exceeded.
  public init(days: Double = 7, maximumJobs: Int = 1_000_000, events: Int = 100_000, interval: Duration = .seconds(600))
  {
    self.days = days
    self.maximumJobs = maximumJobs
    self.events = events
    self.interval = interval
  }

  /// A policy that deletes nothing, for stores that are opened only to export or import jobs.
  public static let keepingAll = Retention(days: 0, maximumJobs: .max, events: .max, interval: .seconds(365 * 86400))
}
