import EventLoop
import JobModel
import JobStoreConformance
import PostgresServer
import TestKit
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(10)))
struct WriteHealthTests {
  private static func trigger(_ body: String, on event: String = "INSERT OR UPDATE ON hero_jobs") -> String {
    """
    CREATE FUNCTION fault() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \(body); RETURN NEW; END $$;
    CREATE TRIGGER fault BEFORE \(event) FOR EACH ROW EXECUTE FUNCTION fault()
    """
  }

  @Test func `a server warning fails no write`() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      try await fixture.sql(Self.trigger("RAISE WARNING 'vacuum soon'"))
      #expect(try await store.make(.sample("job"), .completed).attempt == 1)
      #expect(await store.statistics.writes.failedCommits == 0)
    }
  }

  @Test(arguments: [
    "RAISE 'no'", "RAISE insufficient_privilege", "RAISE serialization_failure", "RAISE io_error", "RETURN NULL",
  ])
  func `a result outlasts failing writes, which are reported`(fault: String) async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let job = try await store.make(.sample("job"), .running)
      try await fixture.sql(Self.trigger(fault))
      let start = ContinuousClock.now
      let end = Task { try await store.transition(job.id, .completed("kept")) }
      #expect(await eventually { await store.unavailability() != nil })
      try await fixture.sql("DROP FUNCTION fault CASCADE")
      #expect(try await end.value.result == .success("kept"))
      #expect(await eventually { await store.unavailability() == nil })
      let writes = await store.statistics.writes
      let allowed = 15 + 2 * Int(start.duration(to: .now).components.seconds)
      #expect(writes.commits + writes.failedCommits < allowed)
    }
  }

  @Test(arguments: ["hero_jobs", "hero_log", "hero_runners"])
  func `a rejection is reported until its cause is gone, without further writes`(table: String) async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      try await fixture.sql(Self.trigger("RAISE 'table is frozen'", on: "INSERT ON \(table)"))
      await #expect(throws: JobStoreError.self) {
        try await store.save(RegisteredRunner(name: RunnerName(trusted: "r"), queue: QueueName(trusted: "q")))
        _ = try await store.create(.created(.sample("job")))
      }
      #expect(await store.unavailability()?.contains("table is frozen") == true)
      try await fixture.sql("DROP FUNCTION fault CASCADE")
      #expect(await eventually { await store.unavailability() == nil })
      #expect(try await fixture.sql("SELECT id FROM hero_jobs UNION ALL SELECT job FROM hero_log") == "")
    }
  }

  @Test(arguments: ["hero_jobs DROP history", "hero_log DROP trace", "hero_runners DROP last_arrival"])
  func `a missing column is reported`(change: String) async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      try await fixture.sql("ALTER TABLE \(change)")
      await #expect(throws: JobStoreError.self) { _ = try await store.create(.created(.sample("job"))) }
      #expect(await store.unavailability()?.contains("does not exist") == true)
    }
  }

  @Test func `one rejected job or result leaves the store available`() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      try await fixture.sql("ALTER TABLE hero_jobs ADD CHECK (id <> 'bad' AND result <> 'bad')")
      await #expect(throws: JobStoreError.self) { _ = try await store.create(.created(.sample("bad"))) }
      #expect(await store.unavailability() == nil)
      let job = try await store.make(.sample("job"), .running)
      #expect(try await store.transition(job.id, .completed("bad")).status == .failed)
      #expect(await store.unavailability() == nil)
    }
  }

  @Test(arguments: [("off", "local"), ("local", "local"), ("remote_apply", "remote_apply")])
  func `commits wait at least for the local disk`(configured: String, used: String) async throws {
    try await StoreFixture.with { fixture in
      try await fixture.sql("ALTER DATABASE \(fixture.database) SET synchronous_commit = '\(configured)'")
      let store = try await fixture.open()
      #expect(try await fixture.writerSetting("synchronous_commit", of: store) == used)
    }
  }
}
