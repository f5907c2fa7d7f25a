import EventLoop
import JobModel
import Testing

@testable import PostgresJobStore

@Suite("The cost of a list", .timeLimit(.minutes(5)))
struct ListCostTests {
  @Test("for a key of some runners is that of their jobs, whoever made those of others", arguments: [3, 40])
  func others(count: Int) async throws {
    try await StoreFixture.with { fixture in
      _ = try await fixture.open()
      let connection = try await PostgresConnection.open({ fixture.url }, defaults: [], on: fixture.loop)
      // The jobs of others are newer, and so many that no planner reads the whole table for the few, nor all that wait.
      let fill = """
        INSERT INTO hero_jobs (id, seq, runner, executor, caller_id, context_id, payload, timeout, status, attempt,
          created_at, updated_at, step)
        SELECT 'j' || i, i, CASE WHEN i < 400 THEN 'r' || (i % 40) ELSE 'other' END, 'e', '', '', '', 0,
          CASE WHEN i % 3 = 0 AND i >= 400 THEN 1 ELSE 3 END, 1,
          to_timestamp(i), to_timestamp(i), 1 FROM generate_series(1, 30000) AS i
        """
      var explained: [Statement] = []
      for caller in [nil, ""] {
        var query = JobQuery()
        query.runners = Set((0..<count).map { RunnerName(trusted: "r\($0)") })
        query.callerID = caller
        let statement = try PostgresJobStore.statement(query)
        explained.append(Statement(sql: "EXPLAIN (FORMAT JSON) \(statement.sql)", parameters: statement.parameters))
      }
      let statements = [Statement(sql: fill), Statement(sql: "ANALYZE hero_jobs")] + explained
      let results = try await Task(executorPreference: fixture.loop) { await connection.run(statements) }.value.get()
      for result in results.dropFirst(2) {
        let plan = try #require(result.first?.text(0))
        let indexes = Set(plan.matches(of: /"Index Name": "([a-z_]+)"/).map { String($0.1) })
        #expect(indexes == ["hero_jobs_by_runner"], "\(plan)")
        #expect(!plan.contains("Seq Scan"), "\(plan)")
      }
      await Task(executorPreference: fixture.loop) { connection.close() }.value
    }
  }
}
