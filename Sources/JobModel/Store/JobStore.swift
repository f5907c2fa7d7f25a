import EventLoop

/// Durable storage for jobs. A write is on disk (fsync) before it returns, and reads return only committed data.
///
/// The transitions of one job are applied in request order. All calls may be made from any actor.
public protocol JobStore: Sendable {
  /// Whether each call costs a network round trip. Callers then send more calls at a time, and avoid extra reads.
  var isRemote: Bool { get }

  /// Records a job in its first state, usually `created` or `queued`; a job that an in-process executor already ran
  /// may come finished, with its `output`.
  ///
  /// - Returns: `.created` with the record as it was written, or `.existed` with the present one when the same job was
  ///   created before.
  /// - Throws: `conflict` when the id belongs to a job with other fields; `unavailable` when it cannot be written
  ///   (nothing was recorded then).
  func create(_ record: JobRecord, output: JobOutput?) async throws(JobStoreError) -> JobCreation

  /// Applies one step (`JobTransition.apply`).
  ///
  /// While the disk refuses writes, `finish`, `requeue`, `retryAfterBackoff`, `putBack` and `spawned` are kept in
  /// memory and written when it accepts them again (the call waits for that); every other step fails with
  /// `unavailable` and has no effect.
  /// - Parameter accepted: called on the store's loop, at most once, when the step's place in the write order is fixed:
  ///   later requests commit with it or after it. The step may still be rejected.
  /// - Throws: `notFound`, `wrongState`, `unavailable`.
  func transition(
    _ id: JobID, _ step: JobTransition, accepted: (@Sendable () -> Void)?
  ) async throws(JobStoreError) -> JobRecord

  /// The record as it is on disk.
  /// - Throws: `notFound`, `unavailable`.
  func record(_ id: JobID) async throws(JobStoreError) -> JobRecord

  /// Waits, without polling, until the job has its final result, and returns the record.
  /// - Throws: `notFound` (also when it is deleted while waiting), `unavailable`; `cancelled` when the calling task is
  ///   cancelled, which leaves no waiter behind.
  func finished(_ id: JobID) async throws(JobStoreError) -> JobRecord

  /// Returns a job that holds this unique key and so prevents the creation of a duplicate (`UniqueKey`).
  /// - Parameter id: a job to ignore.
  /// - Throws: `unavailable`.
  func holder(
    of key: UniqueKey, runner: RunnerName, besides id: JobID
  ) async throws(JobStoreError) -> JobID?

  /// Returns the number and payload size of a caller's created and queued jobs.
  /// - Parameter most: at how many jobs to stop counting.
  /// - Throws: `unavailable`.
  func load(of callerID: String, atMost most: Int) async throws(JobStoreError) -> CallerLoad

  /// Returns the output of a finished attempt, or the pieces stored so far of a running or lost one.
  /// - Parameter attempt: `nil` for the last.
  /// - Throws: `notFound`, `unavailable`.
  func output(_ id: JobID, attempt: Int?) async throws(JobStoreError) -> JobOutput

  /// Stores pieces of a running attempt's output, so that they survive a crash of the node. When the job ends, its
  /// final output replaces the pieces; if it is queued for another attempt, they remain.
  /// - Throws: `unavailable`.
  func keep(_ pieces: [OutputPiece], of id: JobID, attempt: Int) async throws(JobStoreError)

  /// What has happened to a job, in order.
  /// - Throws: `notFound`, `unavailable`.
  func history(_ id: JobID) async throws(JobStoreError) -> [JobEvent]

  /// Reads a page of a node's event log.
  /// - Parameters:
  ///   - node: whose log to read; an embedded store has only its own node's.
  ///   - limit: the maximum number of steps to return; one step may have several events.
  ///   - filter: skips steps without a matching event; the other steps are returned with all their events.
  /// - Throws: `unavailable`.
  func log(
    of node: NodeName, from place: LogPlace, limit: Int, matching filter: EventFilter
  ) async throws(JobStoreError) -> LogPage

  /// The clock from which job timestamps are taken.
  nonisolated var time: StoreTime { get }

  /// Signalled whenever this node logs an event.
  nonisolated var logSignal: ChangeSignal { get }

  /// Deletes a job that is not running.
  /// - Throws: `notFound`, `wrongState` when it is running, `unavailable`.
  func delete(_ id: JobID) async throws(JobStoreError)

  /// Jobs that match, newest first, a page at a time.
  func query(_ query: JobQuery) async throws(JobStoreError) -> JobPage

  /// Counts the finished jobs still stored for each runner; a runner without any may be omitted.
  ///
  /// No counter is stored, so counting adds no writes to the database. A store may cache the counts: with very many
  /// jobs, they may be a few seconds stale.
  /// - Throws: `unavailable`.
  func endedJobs(of runners: [RunnerName]) async throws(JobStoreError) -> [RunnerName: EndedJobs]

  /// How many jobs wait for these runners. A store may reuse a large count for up to a minute, and answer with the
  /// previous count while it cannot get a new one in time.
  /// - Throws: `unavailable`.
  func countWaiting(of runners: [RunnerName]) async throws(JobStoreError) -> Int

  /// How many jobs of these runners wait with a higher priority than `priority`, or with the same one before
  /// `position`. Counts at most `limit`, and no blocked jobs.
  /// - Throws: `unavailable`.
  func countWaiting(
    of runners: [RunnerName], before position: Int64, priority: Int, atMost limit: Int
  ) async throws(JobStoreError) -> Int

  /// Reads a page of each runner's backlog. The caller must disregard jobs that change during the call.
  /// - Parameter limit: the page size per runner, shared among its priorities (`BacklogPage.share`).
  /// - Throws: `unavailable`.
  func backlog(
    _ queries: [RunnerName: BacklogQuery], limit: Int
  ) async throws(JobStoreError) -> [RunnerName: BacklogPage]

  /// Reads blocked jobs of a runner. The caller must disregard jobs that change during the call.
  /// - Parameter limit: how many jobs to read, by position; with `dependents`, for each dependency. Further jobs at the
  ///   last position are included.
  /// - Throws: `unavailable`.
  func blockedJobs(
    of runner: RunnerName, _ query: BlockedJobQuery, limit: Int
  ) async throws(JobStoreError) -> [WaitingJob]

  /// Runners that were registered and not removed, in the order of their registration.
  func registeredRunners() async throws(JobStoreError) -> [RegisteredRunner]
  /// Records a registration or its new state.
  func save(_ runner: RegisteredRunner) async throws(JobStoreError)
  /// Deletes a runner's registration.
  func forget(_ runner: RunnerName) async throws(JobStoreError)

  /// Returns why the store currently rejects writes; `nil` if it accepts them.
  func unavailability() async -> String?
}

extension JobStore {
  /// Reads a page of a node's event log without a filter.
  public func log(of node: NodeName, from place: LogPlace, limit: Int) async throws(JobStoreError) -> LogPage {
    try await log(of: node, from: place, limit: limit, matching: EventFilter())
  }

  /// What the last attempt of a job wrote.
  public func output(_ id: JobID) async throws(JobStoreError) -> JobOutput { try await output(id, attempt: nil) }

  /// Applies one step (`JobTransition.apply`).
  public func transition(_ id: JobID, _ step: JobTransition) async throws(JobStoreError) -> JobRecord {
    try await transition(id, step, accepted: nil)
  }

  /// Lists all jobs that have this status. It may miss those whose status changes during the call.
  /// - Parameters:
  ///   - runner: `nil` for the jobs of all runners.
  ///   - keep: returns what is kept of a record, which has no payload.
  package func all<Value>(
    _ status: JobStatus, of runner: RunnerName? = nil, _ keep: (JobRecord) -> Value
  ) async throws(JobStoreError) -> [Value] {
    var selection = JobQuery(limit: 1000, parts: [])
    selection.runner = runner
    selection.status = status
    var values: [Value] = []
    while true {
      let page = try await query(selection)
      values += page.jobs.map(keep)
      guard let next = page.next else { return values }
      selection.cursor = next
    }
  }
}

/// What `JobStore.create` did.
public enum JobCreation: Hashable, Sendable {
  case created(JobRecord)
  case existed(JobRecord)

  /// Whether the call created the job rather than finding it.
  public var isNew: Bool { if case .created = self { true } else { false } }
}

/// Which jobs to list. A `nil` field matches all.
public struct JobQuery: Hashable, Sendable {
  /// Matches the jobs of this runner.
  public var runner: RunnerName?
  /// Matches the jobs of any of these runners. Must not be empty; ignored if `runner` is set.
  public var runners: Set<RunnerName>?
  /// Matches jobs that currently have this status.
  public var status: JobStatus?
  /// Matches jobs with exactly this caller ID.
  public var callerID: String?
  /// Matches jobs with exactly this context ID.
  public var contextID: String?
  /// Matches jobs with at least this many attempts.
  public var minimumAttempts: Int?
  /// Lets the store leave out jobs without dependencies.
  package var needsOnlyDependents = false
  /// Created at or after this instant.
  public var createdFrom: Timestamp?
  /// Created before this instant.
  public var createdBefore: Timestamp?
  /// The `next` of the previous page; `nil` for the first page.
  public var cursor: String?
  /// Jobs in a page, at least 1.
  public var limit: Int
  /// Stop a page early once what is read of its jobs exceeds this many bytes (a page holds at least one job).
  public var maximumBytes: Int
  /// The large fields to load in addition to names, state and times; the others are left empty.
  public var parts: JobParts

  /// Creates a query for the first page of all jobs.
  public init(limit: Int = 100, maximumBytes: Int = 4 << 20, parts: JobParts = .all) {
    self.limit = limit
    self.maximumBytes = maximumBytes
    self.parts = parts
  }

  /// The selected runners, sorted; `nil` for all.
  package var selectedRunners: [RunnerName]? { runner.map { [$0] } ?? runners?.sorted() }

  /// The selected runners, sorted, if they are few enough for a store to scan its index for each and merge the results;
  /// `nil` if there are more or the query matches all runners.
  public var fewRunners: [RunnerName]? {
    if let runner { return [runner] }
    guard let runners, runners.count <= 16 else { return nil }
    return runners.sorted()
  }
}

/// The potentially large fields of a job, which a list loads only on request.
public struct JobParts: OptionSet, Hashable, Sendable {
  public let rawValue: UInt8

  public init(rawValue: UInt8) { self.rawValue = rawValue }

  /// Loads `Job.payload`.
  public static let payload = JobParts(rawValue: 1)
  /// Loads `Job.environment`.
  public static let environment = JobParts(rawValue: 2)
  /// Loads `JobRecord.result`.
  public static let result = JobParts(rawValue: 4)
  /// Loads at least the first `payloadStartBytes` of `Job.payload`.
  package static let payloadStart = JobParts(rawValue: 32)
  package static let payloadStartBytes = 1024
  /// Loads `JobRecord.result` if it is an error.
  package static let error = JobParts(rawValue: 64)
  /// Loads the complete record.
  public static let all: JobParts = [.payload, .environment, .result]
}

/// One page of jobs.
public struct JobPage: Hashable, Sendable {
  /// The matching jobs, newest first.
  public let jobs: [JobRecord]
  /// For each job, the cursor that continues after it.
  public let positions: [String]
  /// Whether no further page follows.
  public let isLast: Bool

  /// Creates a page; `positions` has one cursor per job.
  public init(jobs: [JobRecord], positions: [String], isLast: Bool) {
    self.jobs = jobs
    self.positions = positions
    self.isLast = isLast
  }

  /// The cursor of the next page, `nil` on the last.
  public var next: String? { isLast ? nil : positions.last }
}

/// Why a store refused.
public enum JobStoreError: Error, Hashable, Sendable {
  /// No job of this id.
  case notFound(JobID)
  /// The id belongs to a job with other fields.
  case conflict(JobID)
  /// The step is not legal from the job's present status.
  case wrongState(JobID, JobStatus)
  /// The store cannot be written or read now; the reason in words. Worth another try after `retryAfterMilliseconds`.
  case unavailable(String, retryAfterMilliseconds: Int = 1000)
  /// The cursor is not one that this store issues.
  case invalidCursor(String)
  /// The calling task was cancelled while it waited.
  case cancelled
  /// Another node owns the job's runner, or runs the job; nothing was done.
  case fenced(JobID)
}
