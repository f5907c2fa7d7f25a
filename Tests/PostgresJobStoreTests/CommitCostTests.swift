import EventLoop
import JobModel
import JobStoreConformance
import PostgresServer
import TestKit
import Testing

@testable import PostgresJobStore

@Suite("The cost of a commit", .timeLimit(.minutes(5)))
struct CommitCostTests {
  @Test func `of steps in doubt includes one scan of the log, however many they are`() async throws {
    try await withProxy { fixture, store, proxy in
      // The first commit prepares the statement that the proxy looks for.
      try await store.make(.sample("first"), .created)
      try await fixture.sql(
        "INSERT INTO hero_log SELECT 'n1', -g, now(), 'old', 'r', '', '' FROM generate_series(1, 10000) AS g")
      await proxy.swallow("commit\0")
      let records = (0..<64).map { JobRecord(job: .sample("job-\($0)"), createdAt: .at(0)) }
      let created = await Task(executorPreference: fixture.loop) {
        await records.concurrentMap(on: fixture.loop) { (try? await store.create($0)) != nil }
      }.value
      #expect(await proxy.cutCount() == 1 && !created.contains(false))
      await fixture.close(store)
      // A session reports its statistics when it ends, at the latest.
      let query = "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relname = 'hero_log'"
      var rowsRead = 0
      let isReported = try await eventually {
        rowsRead = Int(try await fixture.sql(query).filter(\.isNumber)) ?? 0
        return rowsRead >= 10_000
      }
      #expect(isReported && rowsRead < 30_000)
      #expect(try await fixture.sql("SELECT count(*) FROM hero_log WHERE job LIKE 'job-%'").hasPrefix("64"))
    }
  }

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
