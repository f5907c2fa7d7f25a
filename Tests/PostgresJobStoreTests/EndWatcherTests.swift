import JobModel
import JobStoreConformance
import PostgresServer
import TestKit
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(10)))
struct EndWatcherTests {
  @Test(
    "a wait that begins while the database is away waits on, until it is back and the job has ended, or is not there")
  func lateWaits() async throws {
    try await withProxy { fixture, store, proxy in
      try await store.make(.sample("running"), .running)
      try await store.make(.sample("done"), .completed)
      await proxy.setDown(true)
      #expect(await eventually { await store.unavailability() != nil })
      let waits = ["running", "done", "none"].map { id in Task { try await store.finished(JobID(trusted: id)) } }
      #expect(await eventually { await store.waits == 3 })
      #expect(await eventually { await store.needsRecheck })
      await proxy.setDown(false)
      #expect(try await waits[1].value.status == .completed)
      await expect(.notFound(JobID(trusted: "none"))) { _ = try await waits[2].value }
      #expect(await eventually { await store.unavailability() == nil })
      _ = try await store.transition(JobID(trusted: "running"), .completed())
      #expect(try await waits[0].value.status == .completed)
    }
  }

  @Test("a wait at one node ends when the job ends at another: by notification, not by polling")
  func notification() async throws {
    try await StoreFixture.with { fixture in
      var options = fixture.options(node: "a")
      options.pollInterval = .seconds(3600)
      let a = try await fixture.open(options)
      options.node = NodeName(trusted: "b")
      options.instance = "b"
      let b = try await fixture.open(options)
      let events = Events()
      await a.observe { events.add($0) }
      for number in 0..<50 { try await b.make(.sample("job-\(number)"), .running) }
      let waits = (0..<50).map { number in Task { try await a.finished(JobID(trusted: "job-\(number)")) } }
      #expect(await eventually { await a.waits == 50 })
      _ = try await concurrently(49) { try await b.transition(JobID(trusted: "job-\($0)"), .completed("\($0)")) }
      for (number, wait) in waits.dropLast().enumerated() {
        #expect(try await wait.value.result == .success("\(number)"))
      }
      _ = try await b.transition(JobID(trusted: "job-49"), .requeue(at: .at(9)))
      #expect(
        await eventually {
          events.contains { if case .queued([RunnerName(trusted: "runner")]) = $0 { true } else { false } }
        })
      try await b.delete(JobID(trusted: "job-49"))
      await expect(.notFound(JobID(trusted: "job-49"))) { _ = try await waits[49].value }
    }
  }

  @Test("a wait ends without notifications as well, by a look now and then")
  func polling() async throws {
    let server = try PostgresServer.shared.get()
    let url = try server.makeDatabase()
    try await StoreFixture.with(url: url) { fixture in
      var options = fixture.options()
      options.pollInterval = .milliseconds(50)
      let store = try await fixture.open(options)
      try await store.make(.sample("job"), .queued)
      let wait = Task { try await store.finished(JobID(trusted: "job")) }
      #expect(await eventually { await store.waits == 1 })
      // As by a node of a database that has no NOTIFY.
      try server.sql(
        "UPDATE hero_jobs SET status = 3, result = 'x', completed_at = now()",
        database: String(url.split(separator: "/").last!))
      #expect(try await wait.value.result == .success("x"))
    }
  }

  @Test func `waiters on all nodes learn of a job that recovery failed, even if the response was lost`() async throws {
    try await withProxy(pollInterval: .seconds(3600)) { fixture, store, proxy in
      var options = fixture.options(node: "other")
      options.pollInterval = .seconds(3600)
      let stores = [store, try await fixture.open(options)]
      let runner = RunnerSettings(name: RunnerName(trusted: "runner"), queue: QueueName(trusted: "q"), maxAttempts: 1)
      _ = try await store.claim([RegisteredRunner(name: runner.name, queue: runner.queue)], consented: false)
      let id = try await store.make(.sample("job"), .running).id
      let running = try await store.backlog(of: [runner.name], limit: 1).running
      let waits = stores.map { store in Task { try await store.finished(id) } }
      for store in stores { #expect(await eventually { await store.statistics.reads > 0 }) }
      await proxy.swallow("SET status = 4")
      // The write is repeated, or fails if the writer backs off before it reconnects.
      try? await store.recoverRunning([runner], abandoned: running)
      #expect(await proxy.cutCount() == 1)
      for store in stores { try #require(await eventually { await store.waits == 0 }) }
      for wait in waits { #expect(try await wait.value.status == .failed) }
    }
  }
}
