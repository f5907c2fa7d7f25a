/// Which part of a runner's backlog to read from the store (docs/internals/decisions/0022). Only `expired` returns
/// blocked jobs (`JobTiming.isBlocked`).
public enum BacklogQuery: Hashable, Sendable {
  /// The beginning: the first jobs of each priority, and the delayed jobs that are due next after `now`.
  case first(now: Timestamp)
  /// The next jobs of some priorities; `after` maps each priority to the position after which to read. Leaves out jobs
  /// that are delayed until `delayedFrom` or later.
  case next(after: [Int: Int64], delayedFrom: Timestamp?)
  /// The delayed jobs that are due at this time or next after it.
  case delayed(from: Timestamp)
  /// The jobs whose start deadline is at or before this time, earliest first.
  case expired(at: Timestamp)
}

/// The answer to a `BacklogQuery`.
public struct BacklogPage: Hashable, Sendable {
  /// The jobs, each once.
  public var jobs: [WaitingJob] = []
  /// For each queried priority that has further jobs, the position after which they begin.
  public var ends: [Int: Int64] = [:]
  /// The earliest start time of the delayed jobs that were left out; `nil` if there are none, or none were queried.
  public var delayedFrom: Timestamp?
  /// No start deadline of a job that was left out is before this time; `nil` if none has a deadline. Set only for
  /// `first` and `expired`.
  public var nextDeadline: Timestamp?
  /// The position of the runner's last blocked job; `nil` if it has none. Set only for `first`.
  public var lastBlocked: Int64?

  /// Creates the page of an empty backlog.
  public init() {}

  /// Divides a page size among `count` lists that are read together, such as the priorities of a backlog.
  /// - Parameter limit: the size for all lists together. Each gets at least a fiftieth of it, so more than 50 lists
  ///   exceed it.
  public static func share(of limit: Int, among count: Int) -> Int { max(limit / min(max(count, 1), 50), 1) }
}

/// Which of a runner's blocked jobs (`JobTiming.isBlocked`) to read from the store.
public enum BlockedJobQuery: Hashable, Sendable {
  /// The next jobs after this position.
  case after(Int64)
  /// For each of these jobs, the next ones after a position that have it as their first unmet dependency.
  case dependents([JobID: Int64])
}
