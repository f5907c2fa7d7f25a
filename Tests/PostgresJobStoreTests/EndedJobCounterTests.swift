import JobModel
import JobStoreConformance
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(10))) struct EndedJobCounterTests {
  @Test func `only the runner's ended jobs count, and a small count is never stale`() async throws {
    try await StoreFixture.onStore { store in
      let runner = RunnerName(trusted: "runner")
      try await store.make(.sample("waiting"), .queued)
      try await store.make(.sample("elsewhere", runner: "other"), .failed)
      for count in 1...2 {
        try await store.make(.sample("job-\(count)"), .failed)
        let ended = try await store.endedJobs(of: [runner])[runner]
        #expect(ended?.failed == count)
        #expect(ended?.total == count)
      }
    }
  }
}
