import EventLoop
import JobModel
import JobStoreConformance
import PostgresServer
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(10)))
struct SessionSettingsTests {
  @Test("sessions outlive the server's time limits, and those that are cut while idle are replaced without a refusal")
  func idleSessions() async throws {
    let server = try PostgresServer.shared.get()
    let url = try server.makeDatabase()
    let database = String(url.split(separator: "/").last!)
    for setting in ["idle_session_timeout", "statement_timeout", "idle_in_transaction_session_timeout", "lock_timeout"]
    {
      try server.sql("ALTER DATABASE \(database) SET \(setting) = '800ms'")
    }
    try await StoreFixture.with(url: url) { fixture in
      let store = try await fixture.open()
      let processes = "SELECT string_agg(pid::text, ',' ORDER BY pid) FROM pg_stat_activity "
      let ours = "WHERE datname = '\(database)' AND application_name LIKE 'hero-supervisor%'"
      let before = try server.sql(processes + ours)
      #expect(before.split(separator: ",").count == 4)
      // Idle for longer than the limit.
      try await fixture.loop.sleep(for: .seconds(1))
      #expect(try server.sql(processes + ours) == before)
      for round in 0..<5 {
        try await fixture.loop.sleep(for: .milliseconds(550))
        try server.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity " + ours)
        let job = Job.sample("job-\(round)")
        try await store.make(job, .completed)
        #expect(try await store.record(job.id).status == .completed)
        #expect(try await store.query(JobQuery()).jobs.count == round + 1)
        #expect(
          try await store.claim(
            [RegisteredRunner(name: RunnerName(trusted: "r"), queue: QueueName(trusted: "q"))], consented: false
          ).count == 1)
      }
      #expect(await store.leaseLoss() == nil)
    }
  }

  @Test("transactions see what was committed before each statement, whatever the database has as its default")
  func isolation() async throws {
    let server = try PostgresServer.shared.get()
    let url = try server.makeDatabase()
    try server.sql(
      "ALTER DATABASE \(String(url.split(separator: "/").last!)) SET default_transaction_isolation = 'serializable'")
    try await StoreFixture.with(url: url) { fixture in
      let store = try await fixture.open()
      for line in [await store.writerConnector, await store.controlConnector] + (await store.readers) {
        let answer = await Task(executorPreference: fixture.loop) {
          await line.connection!.run([.begin, Statement(sql: "SHOW transaction_isolation"), .commit])
        }.value
        #expect(try answer.get()[1].first?.text(0) == "read committed")
      }
    }
  }
}
