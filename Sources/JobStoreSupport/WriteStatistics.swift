import EventLoop

/// What a store has written since it was opened.
public struct WriteStatistics: Sendable {
  /// The number of group commits that succeeded.
  public var commits = 0
  /// The number of job changes committed: creations, state transitions and deletions.
  public var steps = 0
  /// The number of group commits that failed, including those that were retried.
  public var failedCommits = 0
  /// How long the last transaction took.
  public var lastCommitMilliseconds: UInt64 = 0
  /// The durations of all transactions, including failed ones.
  public let commitTimes = Histogram(.short)
  /// Finished jobs that retention has deleted.
  public var expiredJobs = 0

  /// Starts all counters at zero.
  public init() {}

  /// Records the duration of a transaction, whether or not it committed.
  public mutating func noteCommit(_ time: Duration) {
    lastCommitMilliseconds = UInt64(time / .milliseconds(1))
    commitTimes.add(time)
  }
}
