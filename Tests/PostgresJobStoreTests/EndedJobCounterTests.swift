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

  @Test func `a count that outlasts its caller is kept, and never shows as zero`() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let runner = RunnerName(trusted: "runner")
      try await store.make(.sample("job"), .failed)
      try await fixture.sql(
        """
        INSERT INTO hero_jobs SELECT (jsonb_populate_record(j, jsonb_build_object('id', 'job-' || g))).*
        FROM hero_jobs AS j, generate_series(1, 11999) AS g
        """)
      // The exact count gets a view that takes two seconds for the rows beyond the first ten thousand.
      try await fixture.sql(
        """
        CREATE SEQUENCE rows_read;
        ALTER TABLE hero_jobs RENAME TO all_jobs;
        CREATE FUNCTION is_slow() RETURNS boolean LANGUAGE sql
          AS $$ SELECT CASE WHEN nextval('rows_read') = 21000 THEN pg_sleep(2) IS NOT NULL ELSE true END $$;
        CREATE VIEW hero_jobs AS SELECT * FROM all_jobs WHERE CASE WHEN status = 4 THEN is_slow() ELSE true END
        """)
      var seen: Set<Int> = []
      let isExact = await fixture.eventuallyOnLoop {
        if let count = try? await store.endedJobs(of: [runner])[runner]?.failed { seen.insert(count) }
        return seen.contains(12_000)
      }
      #expect(isExact && seen.isSubset(of: [10_000, 12_000]))
      let rowsRead = try await fixture.sql("SELECT last_value FROM rows_read")
      #expect(try await store.endedJobs(of: [runner])[runner]?.failed == 12_000)
      #expect(try await fixture.sql("SELECT last_value FROM rows_read") == rowsRead)
    }
  }
}
