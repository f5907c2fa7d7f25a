import JobModel
import JobStoreConformance
import PostgresServer
import TestKit
import Testing

@testable import PostgresJobStore

@Suite("The cost of a commit", .timeLimit(.minutes(5)))
struct CommitCostTests {
  @Test func `does not grow with the jobs of a database that began empty`() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let (commits, each) = (40, 50)
      for commit in 0..<commits {
        try await withThrowingDiscardingTaskGroup { group in
          for number in 0..<each {
            group.addTask(executorPreference: fixture.loop) {
              _ = try await store.create(JobRecord(job: .sample("\(commit)-\(number)"), createdAt: .at(0)))
            }
          }
        }
      }
      await fixture.close(store)
      // A session reports its statistics when it ends, at the latest.
      let query = """
        SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables
        WHERE relname = 'hero_jobs' AND n_tup_ins = \(commits * each)
        """
      let database = String(fixture.url.split(separator: "/").last!)
      var rows: Int?
      _ = try await eventually {
        let text = try await PostgresServer.aside { try PostgresServer.shared.get().sql(query, database: database) }
        rows = Int(text.filter(\.isNumber))
        return rows != nil
      }
      let read = try #require(rows)
      #expect(read < 8 * commits * each)
    }
  }
}
