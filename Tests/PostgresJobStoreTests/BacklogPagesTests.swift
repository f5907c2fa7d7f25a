import JobModel
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(10)))
struct BacklogPagesTests {
  /// The planner's statistics are from before the backlog grew, or from after.
  @Test(arguments: [false, true])
  func `no statement reads more than a small part of a long backlog`(isAnalyzed: Bool) async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let connection = try await PostgresConnection.open({ fixture.url }, defaults: [], on: fixture.loop)
      let fill = """
        INSERT INTO hero_jobs (id, seq, runner, executor, caller_id, context_id, payload, timeout, status, attempt,
          created_at, updated_at, step, queue_order, options, not_before)
        SELECT 'j' || i, i, 'r', 'e', '', '', convert_to(repeat('x', 300), 'UTF8'), 0, 1, 0, now(), now(), 1, i,
          CASE WHEN i > 19990 THEN 'priority=5 after=x' WHEN i % 4 = 1 THEN 'after=y,z'
            WHEN i % 3 > 0 THEN 'start_before=' || i END,
          CASE WHEN i % 2 = 0 THEN to_timestamp(i) END
        FROM generate_series(1, 20000) AS i
        """
      let statements = await store.pageStatements(of: RunnerName(trusted: "r"))
      let setUp = isAnalyzed ? [fill, "ANALYZE hero_jobs"] : ["ANALYZE hero_jobs", fill]
      let all =
        setUp.map { Statement(sql: $0) }
        + statements.map { Statement(sql: "EXPLAIN (ANALYZE, BUFFERS) \($0.sql)", parameters: $0.parameters) }
      let results = try await Task(executorPreference: fixture.loop) {
        await SessionSettings.reader.apply(to: connection)
        defer { connection.close() }
        return await connection.run(all, within: .seconds(120))
      }.value.get()
      for result in results.dropFirst(setUp.count) {
        let plan = result.rows.map { $0.text(0)! }.joined(separator: "\n")
        let pages = try #require(plan.firstMatch(of: /Buffers: shared hit=(\d+)/).flatMap { Int($0.1) }, "\(plan)")
        // The table has about a thousand pages, and each index about a hundred.
        #expect(pages < 40, "\(plan)")
      }
    }
  }
}

extension PostgresJobStore {
  fileprivate func pageStatements(of runner: RunnerName) -> [Statement] {
    let (pages, time) = (BacklogPages(runner, pool: pool), Timestamp(milliseconds: 10_000_000))
    return [
      pages.priorities, pages.lastBlocked, pages.blocked(.after(5000), limit: 10),
      pages.blocked(.dependents([JobID(trusted: "x"): .min, JobID(trusted: "y"): 5000]), limit: 10),
      pages.delayed(from: time, limit: 10),
      pages.expired(at: time, limit: 10), pages.firstDeadline(after: 10_000),
      pages.jobs(after: [0: 15_000, 5: .min], delayedBefore: time, limit: 10),
      BacklogPages.count(of: [runner], before: 19_000, priority: 0, atMost: 30),
    ]
  }
}
