import JobModel
import JobStoreConformance
import Testing

@testable import SQLiteJobStore

struct WaitingJobsTests {
  @Test func `a job counts only while it is queued`() throws {
    var waiting = try DatabasePool(path: ":memory:").write { database in
      try Schema.migrate(database)
      return try WaitingJobs(in: database)
    }
    let job = Job.sample("job")
    waiting.replace(nil, by: .created(job))
    #expect(waiting.byRunner.isEmpty)
    waiting.replace(.created(job), by: .queued(job))
    #expect(waiting.byRunner == [job.runner: 1])
    waiting.replace(.queued(job), by: nil)
    #expect(waiting.byRunner.isEmpty)
  }
}
