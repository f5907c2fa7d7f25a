import JobModel

/// A row of a query result. Accessors take a zero-based column index and return `nil` for NULL.
public protocol StoredRow {
  /// A column of text.
  func text(_ column: Int) -> String?
  /// A binary column decoded as UTF-8. Client text is stored as bytes because it may contain NUL.
  func encodedText(_ column: Int) -> String?
  /// A binary column.
  func data(_ column: Int) -> [UInt8]?
  /// A 64-bit integer column.
  func int(_ column: Int) -> Int64?
  /// A Boolean column.
  func bool(_ column: Int) -> Bool?
  /// A floating-point column.
  func double(_ column: Int) -> Double?
  /// An instant, in milliseconds since 1970.
  func time(_ column: Int) -> Int64?
}

extension JobRecord {
  /// Reads the columns of `JobColumns.list`.
  /// - Parameter environment: column 7, decoded by `JobColumns.environment`.
  public init(_ row: some StoredRow, environment: [VariableName: String]) {
    let status = JobStatus(number: row.int(8)!)
    let attached = JobColumns.attachmentIndexes
    let attachments = attached.contains { row.text($0) != nil } ? JobAttachments(columns: attached.map(row.text)) : nil
    let job = Job(
      id: JobID(trusted: row.text(0)!), callerID: row.encodedText(3)!, contextID: row.encodedText(4)!,
      payload: row.encodedText(5) ?? "", runner: RunnerName(trusted: row.text(1)!),
      executor: ExecutorName(trusted: row.text(2)!), timeoutSeconds: row.double(6)!, environment: environment,
      options: JobOptions(text: row.text(21), attachments: attachments))
    self.init(
      job: job, status: status, attempt: Int(row.int(9)!), createdAt: Timestamp(milliseconds: row.time(10)!),
      updatedAt: Timestamp(milliseconds: row.time(11)!), startedAt: row.time(12).map(Timestamp.init(milliseconds:)),
      completedAt: row.time(13).map(Timestamp.init(milliseconds:)),
      result: row.encodedText(14).flatMap { JobResult($0, of: status) }, process: ProcessIdentity(row, at: 15),
      position: row.int(18), notBefore: row.time(20).map(Timestamp.init(milliseconds:)),
      lease: row.text(22).flatMap(JobLease.init(text:)), unmetDependencies: row.text(23).map([JobID].init(text:)))
    interruptions = Int(row.int(24) ?? 0)
  }
}

extension JobResult {
  /// Decodes a stored result; returns `nil` if the job has not ended.
  public init?(_ text: String, of status: JobStatus) {
    guard status.isFinal else { return nil }
    self = status == .completed ? .success(text) : .error(text)
  }

  /// The value of the `result` column; the job's status distinguishes success from error.
  public var text: String {
    switch self {
    case .success(let text), .error(let text): text
    }
  }
}

extension ProcessIdentity {
  /// Reads `pid`, `start_ticks` and `boot_id`, starting at `column`; returns `nil` if no process is recorded.
  public init?(_ row: some StoredRow, at column: Int) {
    guard let pid = row.int(column), let ticks = row.int(column + 1) else { return nil }
    self.init(pid: Int32(pid), startTicks: UInt64(bitPattern: ticks), bootID: row.text(column + 2) ?? "")
  }
}

extension WaitingJob {
  /// Reads `id`, `runner`, `executor`, `queue_order`, `not_before`, `options`, the bytes of `caller_id`, `unmet` and
  /// `JobColumns.features`, the first columns of a row.
  public init(_ row: some StoredRow) {
    let notBefore = row.time(4).map(Timestamp.init(milliseconds:))
    let unmet = row.text(7).map([JobID].init(text:))
    let (options, flags) = (row.text(5).map(JobOptions.init(text:)), row.int(8) ?? 0)
    self.init(
      id: JobID(trusted: row.text(0)!), runner: RunnerName(trusted: row.text(1)!),
      executor: ExecutorName(trusted: row.text(2)!), position: row.int(3) ?? 0,
      timing: JobTiming(
        options, notBefore: notBefore, unmet: unmet, features: JobFeatures(rawValue: UInt8(truncatingIfNeeded: flags))),
      callerID: row.encodedText(6)!)
    runsAlone = flags & JobColumns.hasStartedFlag != 0 || options?.startsOnlyOnce == true
  }
}

extension LoggedEvent {
  /// Reads the events of one log row from its columns `seq`, `job`, `runner`, `caller_id`, `events` and `trace`.
  public static func list(_ row: some StoredRow) -> [LoggedEvent] {
    JobEvent.list(row.text(4)!).map {
      LoggedEvent(
        position: row.int(0)!, job: JobID(trusted: row.text(1)!), runner: RunnerName(trusted: row.text(2)!),
        callerID: row.text(3)!, event: $0, trace: row.text(5).flatMap(TraceContext.init))
    }
  }
}

extension RegisteredRunner {
  /// Reads `name`, `queue`, `is_stopped` and `epoch`, the first columns of a row.
  public init(_ row: some StoredRow) {
    self.init(
      name: RunnerName(trusted: row.text(0)!), queue: QueueName(trusted: row.text(1)!), isStopped: row.bool(2)!,
      epoch: UInt64(clamping: row.int(3)!))
  }
}

extension JobOutput {
  /// Reconstructs the output of a job for which only the result is stored: a successful result is its stdout.
  public init(impliedBy result: JobResult?) {
    if case .success(let text)? = result { self.init(stdout: Array(text.utf8)) } else { self.init() }
  }

  /// Reads `stdout`, `stderr`, `stdout_dropped` and `stderr_dropped`, starting at `column`.
  /// - Parameter result: supplies standard output if that column is NULL.
  public init(_ row: some StoredRow, at column: Int, result: JobResult?) {
    let (output, errors) = (StoredGap(row.int(column + 2) ?? 0), StoredGap(row.int(column + 3) ?? 0))
    self.init(
      stdout: row.data(column) ?? JobOutput(impliedBy: result).stdout, stderr: row.data(column + 1) ?? [],
      stdoutDropped: output.dropped, stderrDropped: errors.dropped, stdoutTailBytes: output.end,
      stderrTailBytes: errors.end)
  }

  /// The values for `stdout_dropped` and `stderr_dropped`, each packed as a `StoredGap`.
  public var storedGaps: (stdout: Int64, stderr: Int64) {
    (
      StoredGap(dropped: stdoutDropped, end: stdoutTailBytes).number,
      StoredGap(dropped: stderrDropped, end: stderrTailBytes).number
    )
  }

  /// Concatenates the stored chunks of an attempt's output, which must be sorted by `OutputPiece.number`.
  public init(pieces: some Sequence<JobOutput>) {
    self.init()
    for piece in pieces {
      stdout += piece.stdout
      stderr += piece.stderr
      stdoutDropped += piece.stdoutDropped
      stderrDropped += piece.stderrDropped
      stdoutTailBytes += piece.stdoutTailBytes
      stderrTailBytes += piece.stderrTailBytes
    }
  }

  /// Returns the standard output to store, or `nil` if `init(impliedBy:)` can reconstruct it from the result.
  public func storedStdout(result: JobResult?) -> [UInt8]? {
    if case .success(let text)? = result { return text.utf8.elementsEqual(stdout) ? nil : stdout }
    return stdout.isEmpty ? nil : stdout
  }
}

/// The gap in a job's stdout or stderr that was too long to keep in full, packed into one integer column.
///
/// The low 44 bits count the dropped bytes, and the high bits count the bytes kept after the gap. The latter are 0 if
/// only the beginning of the stream was kept, as in rows that earlier versions of this program wrote.
struct StoredGap {
  var dropped: Int
  /// The number of bytes kept after the dropped ones.
  var end: Int

  private static let droppedBits = 44

  /// Caps both counts at what their bits can hold.
  init(dropped: Int, end: Int) {
    self.dropped = min(dropped, 1 << Self.droppedBits - 1)
    self.end = min(end, 1 << (64 - Self.droppedBits) - 1)
  }
  init(_ number: Int64) {
    // The shift is unsigned, because a large `end` sets the sign bit.
    self.init(
      dropped: Int(number & (1 << Self.droppedBits - 1)), end: Int(UInt64(bitPattern: number) >> Self.droppedBits))
  }

  var number: Int64 { Int64(dropped) | Int64(end) << Self.droppedBits }
}
