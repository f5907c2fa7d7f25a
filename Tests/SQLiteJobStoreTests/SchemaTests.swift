import JobModel
import JobStoreConformance
import Testing

@testable import SQLiteJobStore

@Suite(.timeLimit(.minutes(10)))
struct SchemaTests {
  @Test("a file of a newer version is refused, says which, and is left as it is")
  func newerVersion() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      _ = try await store.create(.queued(.sample("job")))
      await fixture.close(store)
      let known = Schema.migrations.count
      try await edit(fixture.path, "PRAGMA user_version = \(known + 1)")
      let refusal = await fixture.refusal()
      #expect(refusal == .newerVersion(found: known + 1, known: known))
      #expect(refusal!.description.contains("schema version \(known + 1)"))
      #expect(refusal!.description.contains("start the newer program"))
      // A refusal lets go of the file: the newer program may open it at once.
      try await edit(fixture.path, "PRAGMA user_version = \(known)")
      let again = try await fixture.open()
      #expect(try await again.record(JobID(trusted: "job")).unplaced == .queued(.sample("job")))
    }
  }

  @Test("a file of an earlier version keeps its jobs, in their order")
  func earlierVersion() async throws {
    for version in 1..<Schema.migrations.count {
      try await StoreFixture.with { fixture in
        try await edit(
          fixture.path,
          Schema.migrations.prefix(version).map { "\($0);" }.joined() + """
            ;
            PRAGMA application_id = \(Schema.applicationID); PRAGMA user_version = \(version);
            WITH RECURSIVE numbers(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM numbers WHERE i < 49)
            INSERT INTO jobs (id, runner, executor, caller_id, context_id, payload, timeout, status, attempt, created_at,
              updated_at)
            SELECT i, 'runner', 'echo', '', '', x'', 60, 0, 0, i / 10, i / 10 FROM numbers
            """)
        let store = try await fixture.open()
        var query = JobQuery()
        query.runner = RunnerName(trusted: "runner")
        #expect(try await store.query(query).jobs.map(\.job.id.rawValue) == (0..<50).reversed().map { "\($0)" })
      }
    }
  }

  @Test("a database of something else is refused and not touched")
  func foreignDatabase() async throws {
    try await StoreFixture.with { fixture in
      try await edit(fixture.path, "CREATE TABLE mine (text TEXT); INSERT INTO mine VALUES ('precious')")
      #expect(await fixture.refusal() == .foreignFile)
      try await edit(fixture.path, "PRAGMA application_id = 42; DROP TABLE mine")
      #expect(await fixture.refusal() == .foreignFile)
    }
  }
}
