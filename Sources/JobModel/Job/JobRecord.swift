import ExactText

/// Where a job is in its life: `created → queued → running → completed | failed | timeout`.
public enum JobStatus: String, Sendable, CaseIterable {
  case created, queued, running, completed, failed, timeout

  /// Whether the job has its final result.
  public var isFinal: Bool { self == .completed || self == .failed || self == .timeout }
}

/// How a job ended: the API's `{"success": …}` or `{"error": …}`.
public enum JobResult: Hashable, Sendable {
  /// What the job wrote to standard output.
  case success(String)
  /// Why it failed, in words, with the end of standard error.
  case error(String)

  public static func == (a: JobResult, b: JobResult) -> Bool {
    switch (a, b) {
    case (.success(let a), .success(let b)), (.error(let a), .error(let b)): a.isExactly(b)
    default: false
    }
  }

  public func hash(into hasher: inout Hasher) {
    switch self {
    case .success(let text), .error(let text): text.hashExactly(into: &hasher)
    }
  }
}

/// Which process runs a job, precisely enough to recognise it after this node was killed (proc(5)).
public struct ProcessIdentity: Hashable, Sendable {
  /// The process id of the job's launcher, which is also the id of its session and process group.
  public let pid: Int32
  /// Clock ticks since boot at which it started: field 22 of `/proc/PID/stat`.
  public let startTicks: UInt64
  /// `/proc/sys/kernel/random/boot_id`
  public let bootID: String

  /// Creates an identity from values read from `/proc`.
  public init(pid: Int32, startTicks: UInt64, bootID: String) {
    self.pid = pid
    self.startTicks = startTicks
    self.bootID = bootID
  }
}

/// A job's captured output. Of a stream that exceeds `max_output_bytes`, the beginning and the end are kept.
public struct JobOutput: Hashable, Sendable {
  /// The retained bytes of standard output.
  public var stdout: [UInt8]
  /// The retained bytes of standard error.
  public var stderr: [UInt8]
  /// The number of bytes omitted from `stdout`.
  public var stdoutDropped: Int
  /// The number of bytes omitted from `stderr`.
  public var stderrDropped: Int
  /// How many trailing bytes of `stdout` follow the omitted part.
  public var stdoutTailBytes: Int
  /// How many trailing bytes of `stderr` follow the omitted part.
  public var stderrTailBytes: Int
  /// Whether the store may hold `OutputPiece`s that this output supersedes.
  public var replacesPieces = false

  /// Creates an output, by default empty and untruncated.
  public init(
    stdout: [UInt8] = [], stderr: [UInt8] = [], stdoutDropped: Int = 0, stderrDropped: Int = 0,
    stdoutTailBytes: Int = 0,
    stderrTailBytes: Int = 0
  ) {
    self.stdout = stdout
    self.stderr = stderr
    self.stdoutDropped = stdoutDropped
    self.stderrDropped = stderrDropped
    self.stdoutTailBytes = stdoutTailBytes
    self.stderrTailBytes = stderrTailBytes
  }

  package var isEmpty: Bool { stdout.isEmpty && stderr.isEmpty && stdoutDropped == 0 && stderrDropped == 0 }
}

/// A chunk of an attempt's output, which the store keeps while the attempt runs and after it is retried.
public struct OutputPiece: Hashable, Sendable {
  /// The sequence number, which orders the pieces. A piece replaces an earlier one with the same number.
  public var number: Int
  /// The chunk's bytes of both streams.
  public var output: JobOutput

  /// Creates the piece with this sequence number.
  public init(number: Int, output: JobOutput) {
    self.number = number
    self.output = output
  }
}

/// A job and its state, as the store keeps it.
///
/// A record is one pointer to immutable fields, because it is copied far more often than changed. Each change allocates
/// new fields, so make several at once through `fields`.
public struct JobRecord: Hashable, Sendable {
  /// The stored form of the properties of the same names.
  package struct Fields: Hashable, Sendable {
    package var job: Job
    package var status: JobStatus
    package var attempt: Int
    package let createdAt: Timestamp
    var updatedAt: Timestamp
    package var startedAt: Timestamp?
    package var completedAt: Timestamp?
    package var result: JobResult?
    package var process: Rare<ProcessIdentity>
    package var position: Int64?
    package var notBefore: Timestamp?
    package var lease: Rare<JobLease>
    package var unmetDependencies: Rare<[JobID]>
    package var interruptions = 0
  }

  private final class Storage: Sendable {
    let fields: Fields
    init(_ fields: Fields) { self.fields = fields }
  }

  private var storage: Storage

  package var fields: Fields {
    get { storage.fields }
    set { storage = Storage(newValue) }
  }

  /// The job as the client submitted it.
  public var job: Job { storage.fields.job }
  /// The current stage of its life cycle.
  public var status: JobStatus {
    get { storage.fields.status }
    set { fields.status = newValue }
  }
  /// The number of attempts started so far. A start that ran nothing is rolled back and does not count.
  public var attempt: Int {
    get { storage.fields.attempt }
    set { fields.attempt = newValue }
  }
  /// The attempts that were ended by the planned stop of a node or worker, or lost with their window.
  package var interruptions: Int {
    get { storage.fields.interruptions }
    set { if newValue != interruptions { fields.interruptions = newValue } }
  }
  /// The attempts that count against `max_attempts`.
  package var countedAttempts: Int { attempt - interruptions }
  /// When the job was first recorded.
  public var createdAt: Timestamp { storage.fields.createdAt }
  /// The time of the latest transition, or of creation.
  public var updatedAt: Timestamp {
    get { storage.fields.updatedAt }
    set { fields.updatedAt = newValue }
  }
  /// When the latest attempt started; `nil` before the first and while requeued.
  public var startedAt: Timestamp? {
    get { storage.fields.startedAt }
    set { fields.startedAt = newValue }
  }
  /// When the job reached its final status, successful or not.
  public var completedAt: Timestamp? {
    get { storage.fields.completedAt }
    set { fields.completedAt = newValue }
  }
  /// Present exactly when `status.isFinal`, except in a list that omits it (`JobQuery.parts`).
  public var result: JobResult? {
    get { storage.fields.result }
    set { fields.result = newValue }
  }
  /// Present while running, once the child exists.
  public var process: ProcessIdentity? {
    get { storage.fields.process.value }
    set { fields.process = Rare(newValue) }
  }
  /// The job's place in the backlog, assigned in increasing order when it is first enqueued and kept afterwards.
  ///
  /// To create a job that is already queued, set it to `QueuePosition.first(of: generation)`, where the generation is
  /// the queue's number that grows with each change of owner. The store then fills in the lower bits, which give the
  /// job's order within that generation.
  public var position: Int64? {
    get { storage.fields.position }
    set { if newValue != position { fields.position = newValue } }
  }
  /// The earliest start time of a waiting job.
  public var notBefore: Timestamp? {
    get { storage.fields.notBefore }
    set { fields.notBefore = newValue }
  }
  /// The lease of the remote worker that executes the job, or did so last.
  public var lease: JobLease? {
    get { storage.fields.lease.value }
    set { fields.lease = Rare(newValue) }
  }
  /// The jobs of `JobOptions.after` that this job still waits for; `nil` stands for all of them. It is stored because a
  /// dependency that was met may be deleted before the job starts.
  public var unmetDependencies: [JobID]? {
    get { storage.fields.unmetDependencies.value }
    set { fields.unmetDependencies = Rare(newValue) }
  }

  /// Creates a record; `updatedAt` defaults to `createdAt`.
  public init(
    job: Job, status: JobStatus = .created, attempt: Int = 0, createdAt: Timestamp, updatedAt: Timestamp? = nil,
    startedAt: Timestamp? = nil, completedAt: Timestamp? = nil, result: JobResult? = nil,
    process: ProcessIdentity? = nil, position: Int64? = nil, notBefore: Timestamp? = nil,
    lease: JobLease? = nil, unmetDependencies: [JobID]? = nil
  ) {
    self.init(
      Fields(
        job: job, status: status, attempt: attempt, createdAt: createdAt, updatedAt: updatedAt ?? createdAt,
        startedAt: startedAt, completedAt: completedAt, result: result, process: Rare(process), position: position,
        notBefore: notBefore, lease: Rare(lease), unmetDependencies: Rare(unmetDependencies)))
  }

  package init(_ fields: Fields) { storage = Storage(fields) }

  public static func == (a: JobRecord, b: JobRecord) -> Bool { a.storage.fields == b.storage.fields }
  public func hash(into hasher: inout Hasher) { hasher.combine(storage.fields) }
}

extension JobRecord {
  /// Creates the record with which a submitted job is stored.
  /// - Parameter generation: that of the job's queue, if its owner writes the job.
  package init(new job: Job, isQueued: Bool, generation: UInt64? = nil, at now: Timestamp = .now) {
    self.init(
      job: job, status: isQueued ? .queued : .created, createdAt: now,
      position: isQueued ? generation.map { QueuePosition.first(of: $0) } : nil, notBefore: job.options?.runAt)
  }

  /// An estimate of the record's size in memory and on the wire.
  public var approximateBytes: Int {
    // 300 bytes stand for the id, names, timestamps and other small fields.
    var bytes = 300 + job.payload.utf8.count + job.callerID.utf8.count + job.contextID.utf8.count
    for (name, value) in job.environment { bytes += name.rawValue.utf8.count + value.utf8.count }
    if let columns = job.attachmentColumns { for text in columns { bytes += text?.utf8.count ?? 0 } }
    switch result {
    case .success(let text), .error(let text): return bytes + text.utf8.count
    case nil: return bytes
    }
  }
}
