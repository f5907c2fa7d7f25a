/// A store that belongs to a single node. When a runner changes owner, its jobs move from one such store to another
/// (`JobTransfer.swift`).
public protocol EmbeddedJobStore: JobStore {
  /// Stages jobs that a giver has offered: they are stored, but no list, read or count shows them until `admit`.
  /// - Throws: `unavailable`; then none is kept.
  func keep(_ jobs: [IncomingJob]) async throws(JobStoreError)

  /// Commits a transfer on the giver: deletes the job and records which node receives it, in one transaction.
  ///
  /// - Parameters:
  ///   - status: the status that the job must have.
  ///   - attempt: the attempt count that the job must have.
  /// - Throws: `wrongState` or `notFound` if the job has changed or was deleted since it was offered; `unavailable`. In
  ///   each case nothing was written.
  func move(_ job: MovedJob, from status: JobStatus, attempt: Int) async throws(JobStoreError)

  /// Turns a staged job into one of the node's own, with its offered state and position, in one transaction.
  /// - Returns: `.existed` with the present record when the node has the same job already; then nothing was written.
  /// - Throws: `conflict` when the id belongs to a job with other fields; `unavailable`.
  func admit(_ job: IncomingJob) async throws(JobStoreError) -> JobCreation

  /// Discards staged jobs that stay with their giver.
  func drop(_ transfers: [TransferID]) async throws(JobStoreError)

  /// Deletes a job that is still in the `created` state.
  /// - Throws: `wrongState` in any other state, `notFound`, `unavailable`.
  func dropCreated(_ id: JobID) async throws(JobStoreError)

  /// Deletes the records of moves that the receiver has acknowledged.
  func forgetMoved(_ transfers: [TransferID]) async throws(JobStoreError)

  /// Returns each job's summary, as committed; `nil` for a job that is missing or cannot be read.
  func summaries(_ ids: [JobID]) async -> [JobSummary?]

  /// Returns each job's history as `JobEvent` lines; `nil` for a job that is missing or has no history.
  func histories(_ ids: [JobID]) async throws(JobStoreError) -> [String?]

  /// Returns the output of a job's attempts; only that of the latest ones if the total exceeds `bytes`.
  func pieces(of id: JobID, atMost bytes: Int) async throws(JobStoreError) -> [AttemptPiece]

  /// Jobs of a runner that wait in its queue, in order.
  func waiting(of runner: RunnerName, limit: Int) async throws(JobStoreError) -> [JobID]

  /// The runners for which jobs wait. Costs the same however many jobs there are.
  func runnersWithBacklog() async throws(JobStoreError) -> [RunnerName]

  /// How many jobs wait for each runner that has any. Only the first call takes longer with more jobs.
  func countWaiting() async throws(JobStoreError) -> [RunnerName: Int]

  /// Deletes the registration of a released runner. Does nothing if this node has become its owner again meanwhile.
  func forgetReleased(_ runner: RunnerName) async throws(JobStoreError)

  /// Returns the unresolved transfers: staged incoming jobs and unacknowledged moves.
  func transfers() async throws(JobStoreError) -> (incoming: [IncomingJob], moved: [MovedJob])
}

extension EmbeddedJobStore {
  public func countWaiting(of runners: [RunnerName]) async throws(JobStoreError) -> Int {
    let counts = try await countWaiting()
    return runners.reduce(0) { $0 + (counts[$1] ?? 0) }
  }
}

extension EmbeddedJobStore {
  public var isRemote: Bool { false }
}
