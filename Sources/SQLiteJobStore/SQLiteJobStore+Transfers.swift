import JobModel
import JobStoreSupport

// Jobs that come from other nodes' stores, or go there.

extension SQLiteJobStore: EmbeddedJobStore {
  public func keep(_ jobs: [IncomingJob]) async throws(JobStoreError) {
    if !jobs.isEmpty, space().isFull { throw .unavailable(lackOfSpace) }
    try await submit(jobs.map { .keep($0) })
  }

  public func drop(_ transfers: [TransferID]) async throws(JobStoreError) {
    try await submit(transfers.map { .drop($0) })
  }

  public func forgetMoved(_ transfers: [TransferID]) async throws(JobStoreError) {
    try await submit(transfers.map { .forgetMoved($0) })
  }

  public func move(_ job: MovedJob, from status: JobStatus, attempt: Int) async throws(JobStoreError) {
    _ = try await submit(job.job, .move(job, status, attempt: attempt)).get()
  }

  public func dropCreated(_ id: JobID) async throws(JobStoreError) { _ = try await submit(id, .dropCreated).get() }

  public func admit(_ job: IncomingJob) async throws(JobStoreError) -> JobCreation {
    try await create(job.record.job, by: .admit(job))
  }

  public func forgetReleased(_ runner: RunnerName) async throws(JobStoreError) {
    try await submit([.forgetReleased(runner)])
  }

  public func transfers() async throws(JobStoreError) -> (incoming: [IncomingJob], moved: [MovedJob]) {
    try await connections.reading { database in
      let incoming = try database.fetch("SELECT \(JobRow.columns), transfer, giver, history FROM incoming") {
        try IncomingJob(
          transfer: TransferID(trusted: $0.text(JobColumns.count)!), record: JobRow.record($0),
          giver: NodeName(trusted: $0.text(JobColumns.count + 1)!), history: $0.text(JobColumns.count + 2) ?? "")
      }
      let moved = try database.fetch("SELECT transfer, id, runner, receiver FROM moved") {
        MovedJob(
          transfer: TransferID(trusted: $0.text(0)!), job: JobID(trusted: $0.text(1)!),
          runner: RunnerName(trusted: $0.text(2)!), receiver: NodeName(trusted: $0.text(3)!))
      }
      return (incoming, moved)
    }
  }
}
