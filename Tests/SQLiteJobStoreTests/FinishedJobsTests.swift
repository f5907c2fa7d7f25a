import JobModel
import JobStoreConformance
import Testing

@testable import SQLiteJobStore

struct FinishedJobsTests {
  @Test func `a job counts from its end until it is retried`() throws {
    var finished = try DatabasePool(path: ":memory:").write { database in
      try Schema.migrate(database)
      return try FinishedJobs(in: database)
    }
    let queued = JobRecord.queued(.sample("job"))
    let failed = try JobTransition.failed().apply(to: queued)
    finished.replace(queued, by: failed)
    #expect(finished.count == 1)
    #expect(finished.byRunner[queued.job.runner]?.total == 1)
    finished.replace(failed, by: queued)
    #expect(finished.count == 0)
    #expect(finished.byRunner.isEmpty)
  }
}
