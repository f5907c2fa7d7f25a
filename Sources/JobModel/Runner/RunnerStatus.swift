/// What a runner does at present.
public enum RunnerState: String, Sendable, CaseIterable {
  case running
  /// Takes no more jobs and waits for its running ones to end.
  case stopping
  case stopped
  /// Its owner cannot be reached.
  case unavailable
}

/// A snapshot of a runner's state and job counts.
public struct RunnerStatus: Hashable, Sendable {
  /// The cluster-wide name, which the API also calls `actor_id`.
  public let name: RunnerName
  /// The queue that the runner drains.
  public let queue: QueueName
  /// The runner's owner.
  public let node: NodeName
  /// Whether the runner takes jobs, or `unavailable` if its owner did not respond.
  public let state: RunnerState
  /// Grows each time the runner changes owner.
  public let epoch: UInt64
  /// How many jobs it may run at a time; 0 if it is unavailable.
  public let concurrency: Int
  /// Jobs waiting in its queue, for all runners of that queue together.
  public let queued: Int
  /// The number of jobs in progress, including those leased to remote workers.
  public let running: Int
  /// Counts of its ended jobs, normally those that the stores still retain. For metrics, or if the store fails, they
  /// count the jobs that ended since the runner came to its present owner.
  public let ended: EndedJobs
  /// The creation time of the job at the head of its queue; `nil` if the backlog is empty.
  public var waitingSince: Timestamp?
  /// The nodes whose jobs are missing from the counts. The node that adds up the counts sets it.
  package var unreachable: [NodeName] = []

  package init(
    name: RunnerName, queue: QueueName, node: NodeName, state: RunnerState, epoch: UInt64, concurrency: Int,
    queued: Int, running: Int, ended: EndedJobs, waitingSince: Timestamp? = nil
  ) {
    self.name = name
    self.queue = queue
    self.node = node
    self.state = state
    self.epoch = epoch
    self.concurrency = concurrency
    self.queued = queued
    self.running = running
    self.ended = ended
    self.waitingSince = waitingSince
  }

  /// Returns a copy with different counts of ended jobs.
  package func with(_ ended: EndedJobs) -> RunnerStatus {
    RunnerStatus(
      name: name, queue: queue, node: node, state: state, epoch: epoch, concurrency: concurrency, queued: queued,
      running: running, ended: ended, waitingSince: waitingSince)
  }
}
