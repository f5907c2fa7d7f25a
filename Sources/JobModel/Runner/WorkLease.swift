import ExactText

// Leases of remote workers, which fetch jobs over the API from any machine. The runner's owner keeps the queue. A
// worker holds a job for as long as it renews its lease, and the owner does not reassign the job before the lease ends.
// The types here use no clock, store or socket.

/// The name that a remote worker chooses for itself.
public struct WorkerName: Name {
  public let rawValue: String
  public init(trusted: String) { rawValue = trusted }
}

/// Who executes the jobs of a runner.
public enum RunnerWorkers: String, Hashable, Sendable, CaseIterable {
  /// The node that owns it.
  case local
  /// Workers that fetch them over the API.
  case remote
  /// A waiting remote worker if there is one, otherwise the owner.
  case both
  /// Every node that has the required labels and a free slot.
  case cluster

  package var includesRemote: Bool { self != .local }
  package var includesLocal: Bool { self != .remote }
}

/// The lease of a job's latest attempt, stored in its record so that it outlives the owner. It remains after the worker
/// has reported the outcome, so that a repeated report is recognized.
public struct JobLease: Hashable, Sendable {
  /// A random number that distinguishes this lease from the job's other leases.
  public let number: UInt64
  /// How long it lasts without being renewed.
  public let seconds: Int
  /// The worker that holds the lease.
  public let worker: WorkerName
  /// Set if that worker is a node of the cluster.
  package private(set) var peer: NodeRun?

  /// What messages call the lease's `worker`.
  package var role: String { peer == nil ? "worker" : "node" }

  /// The valid range for `seconds`.
  public static let lengths = 1...3600

  /// Creates a lease, by default with a new random number.
  public init(number: UInt64 = .random(in: 0...(.max)), seconds: Int, worker: WorkerName) {
    self.number = number
    self.seconds = seconds
    self.worker = worker
  }

  /// Creates a lease for a node of the cluster.
  package init(number: UInt64 = .random(in: 0...(.max)), seconds: Int, peer: NodeRun) {
    self.init(number: number, seconds: seconds, worker: WorkerName(trusted: peer.node.rawValue))
    self.peer = peer
  }

  /// The encoding for stores: `NUMBER SECONDS WORKER`.
  public var text: String { "\(String(number, radix: 16)) \(seconds) \(peer?.text ?? worker.rawValue)" }

  /// Parses `text`; returns `nil` if it is malformed.
  public init?(text: String) {
    let parts = text.fields(separatedBy: " ", maxSplits: 2)
    guard parts.count == 3, let number = UInt64(parts[0], radix: 16), let seconds = Int(parts[1]) else { return nil }
    if let peer = NodeRun(text: parts[2]) {
      self.init(number: number, seconds: seconds, peer: peer)
    } else {
      self.init(number: number, seconds: seconds, worker: WorkerName(trusted: parts[2]))
    }
  }
}

/// The token that a worker presents in each call about a leased job.
public struct WorkLease: Hashable, Sendable {
  /// The leased job.
  public let job: JobID
  /// The runner through which the job was fetched.
  public let runner: RunnerName
  /// The `JobLease.number` that the owner checks the token against.
  public let number: UInt64

  /// Creates the token for the lease with this number.
  public init(job: JobID, runner: RunnerName, number: UInt64) {
    self.job = job
    self.runner = runner
    self.number = number
  }

  /// The encoding for workers: `NUMBER:BYTES:RUNNERJOB`. The job's id follows the runner's name without a separator;
  /// BYTES is the length of that name, which may itself contain a colon.
  public var text: String { "\(String(number, radix: 16)):\(runner.rawValue.utf8.count):\(runner)\(job)" }

  /// Parses `text`; returns `nil` if it is malformed.
  public init?(text: String) {
    guard text.utf8.count <= 2 * (RunnerName.maximumBytes + JobID.maximumBytes) else { return nil }
    let parts = Array(text.utf8).split(separator: UInt8(ascii: ":"), maxSplits: 2, omittingEmptySubsequences: false)
    guard parts.count == 3, let number = UInt64(String(decoding: parts[0], as: UTF8.self), radix: 16),
      let count = Int(String(decoding: parts[1], as: UTF8.self)), count > 0, count < parts[2].count,
      let runner = String(validating: parts[2].prefix(count), as: UTF8.self).flatMap({ try? RunnerName($0) }),
      let job = String(validating: parts[2].dropFirst(count), as: UTF8.self).flatMap({ try? JobID($0) })
    else { return nil }
    self.init(job: job, runner: runner, number: number)
  }
}

/// The response to a worker's lease renewal.
public enum RenewalState: String, Hashable, Sendable, CaseIterable {
  case active
  /// The job was stopped or has timed out: the worker must end it and report the outcome.
  case stop
  /// The job is not this worker's any more.
  case lost
}

/// A worker's report of how a job ended.
public struct WorkOutcome: Hashable, Sendable {
  /// The job's output on success, or its error message.
  public var result: JobResult
  /// The exit status of the job's process, if there was one.
  public var exitStatus: Int64?
  /// What terminated the job, if it did not exit by itself.
  public var cause: Cause?

  /// An external reason for a job's termination.
  public enum Cause: String, Hashable, Sendable, CaseIterable { case timeout, signal }

  /// Creates a report. For a failure, `exitStatus` and `cause` determine which retry condition applies.
  public init(_ result: JobResult, exitStatus: Int64? = nil, cause: Cause? = nil) {
    self.result = result
    self.exitStatus = exitStatus
    self.cause = cause
  }

  /// Whether `result` is a success, regardless of the exit status.
  public var isSuccess: Bool { if case .success = result { true } else { false } }

  /// The `retry_on` condition that this failure matches.
  package var condition: RetryCondition {
    switch cause {
    case .timeout: .timeout
    case .signal: .signal
    case nil: exitStatus.flatMap { $0 == 0 ? nil : .exitStatus(UInt8(truncatingIfNeeded: $0)) } ?? .failed
    }
  }
}

extension JobRecord {
  /// Whether this report under this lease was already applied: it ended the job or queued it for a retry.
  package func isEnded(by lease: WorkLease, reporting outcome: WorkOutcome) -> Bool {
    guard self.lease?.number == lease.number else { return false }
    return status == .queued || result == outcome.result
  }
}

/// A remote worker's request to lease jobs.
public struct WorkRequest: Hashable, Sendable {
  /// The runner to fetch jobs from.
  public var runner: RunnerName
  /// The requesting worker, which is recorded in each lease.
  public var worker: WorkerName
  /// The executors that the worker supports; `nil` for any.
  public var executors: Set<ExecutorName>?
  /// The features that the worker supports.
  package var features: JobFeatures = []
  /// Set if the worker is a service of a cluster's node, which spools its results and takes it along in a crash.
  package var host: NodeRun?
  /// The most jobs that the worker takes for one slot. It is not part of the wire encoding, which is older.
  package var window = 1
  /// The number of slots to fill, at least 1.
  public var limit = 1
  /// How long to wait for the first job, in milliseconds.
  public var waitMilliseconds = 0

  /// Creates a request for one job of any executor, without waiting.
  public init(runner: RunnerName, worker: WorkerName) {
    self.runner = runner
    self.worker = worker
  }
}

/// A job leased to a remote worker.
public struct LeasedJob: Hashable, Sendable {
  /// The job as started, with its effective timeout.
  public let record: JobRecord
  /// The token for renewing the lease and reporting the outcome.
  public let lease: WorkLease
  /// How long the lease lasts without renewal.
  public let seconds: Int

  package init(record: JobRecord, lease: WorkLease, seconds: Int) {
    self.record = record
    self.lease = lease
    self.seconds = seconds
  }
}
