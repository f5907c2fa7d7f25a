import JobModel
import JobStoreConformance
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(10)))
struct RecordReaderTests {
  @Test func `concurrent lookups of a job share one read, and each gets its own result`() async throws {
    try await StoreFixture.onStore { store in
      try await store.make(.sample("job"), .queued)
      let lookups = ["job", "missing", "job"].map { id in
        Task.immediate { try await store.records.find(JobID(trusted: id))?.status }
      }
      var found: [JobStatus?] = []
      for lookup in lookups { found.append(try await lookup.value) }
      #expect(found == [.queued, nil, .queued])
      #expect(store.statistics.reads == 2)
    }
  }
}
