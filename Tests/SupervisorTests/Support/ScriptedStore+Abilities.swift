import JobFiles
import Testing

@testable import JobModel

/// A store without output, files, rate windows or other nodes' logs. A test fails if it needs more.
extension ScriptedStore: ClusterStore {
  nonisolated var nodeLease: Duration { .zero }
  func begin(keeping jobs: [JobID]) { begin() }
  func keepLease() {}
  func transition(
    _ id: JobID, _ step: JobTransition, ending: EndDetails?, accepted: (@Sendable () -> Void)?
  ) async throws(JobStoreError) -> JobRecord {
    try await transition(id, step, accepted: accepted)
  }
  func transition(all steps: [JobStep], accepted: (@Sendable (Int) -> Void)?) async -> [StepResult] {
    var results: [StepResult] = []
    for (index, step) in steps.enumerated() {
      do { results.append(.success(try await transition(step.id, step.transition) { accepted?(index) })) } catch {
        results.append(.failure(error))
      }
    }
    return results
  }
  func storedOutput(of record: JobRecord, attempt: Int, from first: Int) -> StoredOutput { .pieces([]) }
  nonisolated var outlineCache: OutlineCache { OutlineCache() }
  func keep(_ starts: [RatedStart], refunding refunded: [RatedStart.ID]) {}
  func ratedStarts(of queues: [QueueName], after last: RatedStart.ID?) -> [RatedStart] { [] }
  func discard(_ names: [String], of runner: RunnerName) {}
  func deleteUnusedFiles(olderThan time: Duration, except code: [String]) {}
  func space() -> StoreSpace { StoreSpace() }
  func ownRunningRows() -> [RunningRow] { [] }
  func runningRow(_ id: JobID) -> RunningRow? { nil }
  func confirm(_ rows: [RunningRow]) -> [JobRecord] { [] }
  func confirmedRows(of ids: [JobID]) throws(JobStoreError) -> [RunningRow] { throw .cancelled }
  func releaseRunners(of lease: PeerLease) -> Int { 0 }
  func adopt(ended lease: WorkLease, from silent: [Int64]) -> JobRecord? { nil }
  func keep(_ piece: OutputPiece, of lease: WorkLease, for silent: [Int64], limit: Int) -> Bool { false }
  func disown(_ rows: [RunningRow]) {}
  func recordRenewal(of lease: WorkLease) -> Bool { false }
  func revoke(_ lease: JobLease, of id: JobID, known: RecordedRenewals) -> RecordedRenewals? { .revoked }
  func logEnds() -> [NodeName: LogEnd] { [:] }
  func identify(session: Int64) -> (identity: String, hasSession: Bool) { ("", true) }

  private func unscripted(_ name: String = #function) -> JobStoreError {
    Issue.record("\(name) is not scripted")
    return .cancelled
  }

  func write(together writes: [JobWrite], isForOwners: Bool) throws(JobStoreError) -> [JobRecord] { throw unscripted() }
  func count(_ query: JobQuery, statuses: [JobStatus], limit: Int) throws(JobStoreError) -> [JobStatus: Int] {
    throw unscripted()
  }
  func range(of count: Int, in status: JobStatus?, before later: JobRange?) throws(JobStoreError) -> JobRange? {
    throw unscripted()
  }
  func creationTime(skipping count: Int, in statuses: [JobStatus], before end: Timestamp?) throws(JobStoreError)
    -> Timestamp?
  { throw unscripted() }
  func liveData(in range: JobRange, listing count: Int) throws(JobStoreError) -> LiveData { throw unscripted() }
  func dependencies(among ids: [JobID]) throws(JobStoreError) -> [JobID] { throw unscripted() }
  func dependencies(startingAt ids: [JobID], limit: Int) throws(JobStoreError) -> [JobID: [JobID]] {
    throw unscripted()
  }
  func expire(_ ids: [JobID]) throws(JobStoreError) -> Int { throw unscripted() }
  func runnersWithJobs() throws(JobStoreError) -> [RunnerName] { throw unscripted() }
  func datedJobs(prefixes: [String], times: (first: String, last: String), limit: Int) throws(JobStoreError)
    -> [JobSummary]
  { throw unscripted() }
  func outputPage(of id: JobID, from place: PiecePlace, bytes: Int) throws(JobStoreError) -> OutputPage {
    throw unscripted()
  }
  func add(_ page: OutputPage, to id: JobID) throws(JobStoreError) { throw unscripted() }
  func put(_ chunks: [[UInt8]], for runner: RunnerName) throws(JobStoreError) { throw unscripted() }
  func commit(_ set: FileSet) throws(JobStoreError) -> [String] { throw unscripted() }
  func fileSet(_ id: String) throws(JobStoreError) -> FileSet? { throw unscripted() }
  func retainedSet(_ id: String, of runner: RunnerName) throws(JobStoreError) -> FileSet? { throw unscripted() }
  func retain(_ id: String, of runner: RunnerName) throws(JobStoreError) -> Bool { throw unscripted() }
  func chunks(_ names: [String], ofSet id: String) throws(JobStoreError) -> [[UInt8]]? { throw unscripted() }
  func attach(artifacts id: String, to job: JobID, attempt: Int) throws(JobStoreError) { throw unscripted() }
  func attach(artifacts set: FileSet, with chunks: [[UInt8]], to job: JobID, attempt: Int) throws(JobStoreError) {
    throw unscripted()
  }
  func artifacts(of job: JobID, attempt: Int) throws(JobStoreError) -> String? { throw unscripted() }
  func usedFileSet(after id: String, code: [String]) throws(JobStoreError) -> FileSet? { throw unscripted() }
  func claimWebhooks(_ names: [String], known: [String: Int64]) throws(JobStoreError) -> [WebhookCheckpoint] {
    throw unscripted()
  }
  func adoptWebhooks(_ names: [String]) throws(JobStoreError) -> [WebhookCheckpoint] { throw unscripted() }
  func advanceWebhooks(_ checkpoints: [WebhookCheckpoint]) throws(JobStoreError) { throw unscripted() }
}
