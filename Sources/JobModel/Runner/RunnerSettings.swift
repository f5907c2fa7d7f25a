/// What becomes of a job that was running when its node died.
public enum NodeLossPolicy: String, Sendable, CaseIterable {
  /// It is queued again, up to `maxAttempts` starts in all.
  case requeue
  /// It fails.
  case fail
}

/// The settings of a runner, from its registration or the configuration.
public struct RunnerSettings: Hashable, Sendable {
  /// The cluster-wide name, which the API also calls `actor_id`.
  public let name: RunnerName
  /// The queue that the runner drains, possibly together with other runners.
  public let queue: QueueName
  /// How many jobs at a time, at least 1.
  public var concurrency: Int
  /// Whether the configuration sets `concurrency` to 1. As a mere default, 1 does not bound a cluster runner.
  package var isSerial = false
  /// The highest `concurrency`.
  package static let maximumConcurrency = 10_000
  /// The executors it may use; `nil` means all that the node knows, except `Executors.withheld`.
  public var executors: Set<ExecutorName>?
  /// What happens to a running job when its node or remote worker is lost.
  public var onNodeLoss: NodeLossPolicy
  /// How often a job may be started in all, at least 1.
  public var maxAttempts: Int
  /// The failures that trigger a retry; `nil` for none.
  public var retryOn: Set<RetryCondition>?
  /// The pauses before further attempts.
  public var backoff = Backoff()
  /// The timeout for jobs whose own `timeout` is 0; 0 here means no limit.
  public var defaultTimeoutSeconds: Double
  /// `defaultTimeoutSeconds` unless it is set: long enough for ordinary work, and still the end of a job that hangs.
  public static let standardTimeoutSeconds = 86_400.0
  /// Who executes its jobs.
  public var workers = RunnerWorkers.local
  /// How long a remote worker's lease lasts without renewal, within `JobLease.lengths`.
  public var leaseSeconds = 60 { didSet { isLeaseStated = true } }
  /// Whether `leaseSeconds` was chosen, and so also applies to nodes and their worker services with SQLite.
  package private(set) var isLeaseStated = false
  /// How often it may start a job; `nil` for no limit.
  public var rate: StartRate?
  /// What each job needs on a node.
  package var resources = ResourceAmounts()
  /// The most that a job may ask for, where that exceeds `resources`.
  package var maxResources = ResourceAmounts()
  /// `resources`, or `nil` if no node executes the jobs.
  package var size: ResourceAmounts? { workers == .remote ? nil : resources }
  /// The placement constraints on node labels.
  public var nodes = NodeDemand()
  /// Whether the labels of the current owner do not satisfy `nodes.required`, in which case the runner starts no jobs.
  public var isMisplaced = false
  /// Whether the current owner has yet to prepare the runner's code, and so leaves its jobs to others.
  package var lacksCode = false
  /// The labels of the current owner, which a cluster runner compares with those that its jobs require.
  package var ownerLabels = NodeLabels()

  /// Creates settings without placement constraints. The values are not validated.
  public init(
    name: RunnerName, queue: QueueName, concurrency: Int = 1, executors: Set<ExecutorName>? = nil,
    onNodeLoss: NodeLossPolicy = .requeue, maxAttempts: Int = 3, retryOn: Set<RetryCondition>? = nil,
    defaultTimeoutSeconds: Double = standardTimeoutSeconds
  ) {
    self.name = name
    self.queue = queue
    self.concurrency = concurrency
    self.executors = executors
    self.onNodeLoss = onNodeLoss
    self.maxAttempts = maxAttempts
    self.retryOn = retryOn
    self.defaultTimeoutSeconds = defaultTimeoutSeconds
  }

  /// Returns a job's effective retry policy: its own, completed by the runner's.
  package func retryPolicy(of job: Job) -> RetryPolicy {
    let own = RetryPolicy(maxAttempts: maxAttempts, conditions: retryOn, backoff: backoff)
    return job.options?.retry.completed(by: own) ?? own
  }

  /// Returns the earliest time to retry a failed job, or `nil` if it is not retried.
  /// - Parameter fraction: random, from 0 up to 1, for the jitter of the pause.
  package func nextAttempt(
    of record: JobRecord, after end: RetryCondition, advice: FailureAdvice? = nil, fraction: Double, at now: Timestamp
  ) -> Timestamp? {
    let policy = retryPolicy(of: record.job).following(advice, after: end)
    let count = record.countedAttempts + (record.isInWindow ? 1 : 0)
    guard let pause = policy.pause(after: end, attempt: count, fraction: fraction) else { return nil }
    let next = now + pause
    // No attempt may start after the job's deadline.
    if let limit = record.job.options?.startBefore, limit <= next { return nil }
    return next
  }
}

/// A registration as the store keeps it, so that it outlives the process.
public struct RegisteredRunner: Hashable, Sendable {
  /// The cluster-wide name, which identifies the registration.
  public let name: RunnerName
  /// The queue that the runner drains.
  public let queue: QueueName
  /// Stopped on purpose; a restart does not undo that.
  public var isStopped: Bool
  /// Grows with each change of owner.
  public var epoch: UInt64
  /// The new owner of a released runner, while jobs remain to be transferred; `nil` if this node owns the runner.
  public var newOwner: NodeName?

  /// Creates a registration; by default, of a started runner at its first owner.
  public init(
    name: RunnerName, queue: QueueName, isStopped: Bool = false, epoch: UInt64 = 1, newOwner: NodeName? = nil
  ) {
    self.name = name
    self.queue = queue
    self.isStopped = isStopped
    self.epoch = epoch
    self.newOwner = newOwner
  }
}
