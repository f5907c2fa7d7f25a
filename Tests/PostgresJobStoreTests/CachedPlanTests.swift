import EventLoop
import JobModel
import JobStoreConformance
import PostgresServer
import TestKit
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(10)))
struct CachedPlanTests {
  private let runner = RegisteredRunner(name: RunnerName(trusted: "runner"), queue: QueueName(trusted: "q"))

  private func fill(_ prefix: String, _ count: Int, status: Int) -> String {
    """
    WITH jobs AS (
      INSERT INTO hero_jobs (id, seq, runner, executor, caller_id, context_id, payload, timeout, status, attempt,
        created_at, updated_at, step, queue_order)
      SELECT '\(prefix)' || md5(i::text), i, 'runner', 'e', '', '', '', 0, \(status), 0, now(), now(), 1, i
      FROM generate_series(1, \(count)) AS i RETURNING id)
    INSERT INTO hero_pieces SELECT id, 1, 0, '', '', 0, 0 FROM jobs
    """
  }

  /// Makes the calls whose cost must not depend on the size of the backlog.
  private func exercise(_ store: PostgresJobStore) async throws {
    let (id, at) = (JobID(trusted: "job"), Timestamp.at(1))
    _ = try await store.claim([runner], consented: false)
    _ = try await store.createForOwner(.created(.sample("job")))
    _ = try await store.enqueueForOwner(id)
    try await store.delete(id)
    try await store.make(.sample("job"), .running)
    try await store.keep([OutputPiece(number: 0, output: JobOutput(stdout: [1]))], of: id, attempt: 1)
    let steps: [JobTransition] = [
      .spawned(.sample, at: at), .putBack(at: at), .endDelay(at: at), .narrowDependencies(to: [], at: at),
      .start(at: at), .completed(), .retry(at: at),
    ]
    for step in steps { _ = try await store.transition(id, step) }
    for step in [JobTransition.start(at: at), .putBack(at: at)] {
      _ = try await store.transition(all: [JobStep(id, of: runner.name, step)], accepted: nil)[0].get()
    }
    _ = try await (store.record(id), store.output(id), store.history(id), store.place(id), store.check())
    _ = try await store.backlog(of: [runner.name], limit: 5)
    _ = try await store.waiting([runner.name], after: 0, limit: 5)
    _ = try await store.backlog([runner.name: .first(now: at)], limit: 5)
    _ = try await store.blockedJobs(of: runner.name, .after(0), limit: 5)
    _ = try await store.blockedJobs(of: runner.name, .dependents([id: 0]), limit: 5)
    _ = try await store.countWaiting(of: [runner.name], before: .max, priority: 0, atMost: 5)
    try await store.recoverRunning([RunnerSettings(name: runner.name, queue: runner.queue)], abandoned: [])
    try await store.delete(id)
  }

  @Test func `plans made for a small table stay cheap under a large backlog`() async throws {
    let server = try await PostgresServer.aside {
      try PostgresServer(settings: [
        "fsync = off", "autovacuum = off", "shared_preload_libraries = 'pg_stat_statements'",
      ])
    }
    defer { server.remove() }
    // With 0 the table has no statistics.
    for finished in [0, 1, 300] {
      try await StoreFixture.with(url: server.makeDatabase()) { fixture in
        let store = try await fixture.open()
        func sql(_ text: String) async throws -> String {
          try await PostgresServer.aside { try server.sql(text, database: fixture.database) }
        }
        _ = try await sql("CREATE EXTENSION pg_stat_statements")
        if finished > 0 { _ = try await sql(fill("old", finished, status: 3) + "; ANALYZE") }
        // The server caches a plan from the sixth use on.
        for _ in 0..<7 { try await exercise(store) }
        _ = try await sql(fill("new", 20_000, status: 1) + "; SELECT pg_stat_statements_reset()")
        try await exercise(store)
        let costly = try await sql(
          """
          SELECT shared_blks_hit / calls, query FROM pg_stat_statements
          WHERE query LIKE '%hero_%' AND (shared_blks_hit + shared_blks_read) / calls > 100
          """)
        #expect(costly == "", "after \(finished) finished jobs")
      }
    }
  }
}
