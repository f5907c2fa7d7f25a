import EventLoop
import JobModel
import JobStoreConformance
import PostgresServer
import TestKit
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(10)))
struct OlderNodesTests {
  private func makeSchema(_ version: Int, _ fixture: StoreFixture) async throws {
    let later = Schema.migrations[1..<version].flatMap(\.statements) + ["UPDATE hero_schema SET version = \(version)"]
    try await fixture.sql(FirstSchema.sql + later.joined(separator: ";"))
  }

  @Test(arguments: [(1, "lease_until = now() + INTERVAL '500 s'"), (5, "beat = beat + 1")])
  func `a running node prevents a migration that would lock it out`(version: Int, renewal: String) async throws {
    try await StoreFixture.with { fixture in
      try await makeSchema(version, fixture)
      let renew = "UPDATE hero_nodes SET \(renewal)"
      try await fixture.sql(renew)
      let renewals = Task { while !Task.isCancelled { try await fixture.sql(renew) } }
      let error = await #expect(throws: PostgresJobStoreError.self) { _ = try await fixture.open() }
      renewals.cancel()
      try await renewals.value
      #expect(error?.description.contains("still hold a lease (n2)") == true)
      #expect(try await fixture.sql("SELECT version FROM hero_schema") == "\(version)")
    }
  }

  @Test(arguments: [(1, "lease_until = now() + INTERVAL '1 s'"), (5, "length = 0.5")])
  func `the job of a killed node is recovered right after the migration`(version: Int, lease: String) async throws {
    try await StoreFixture.with { fixture in
      try await makeSchema(version, fixture)
      try await fixture.sql("UPDATE hero_nodes SET \(lease)")
      let stores = try await concurrently(3) { try await fixture.open(fixture.options(node: "new\($0)")) }
      let runner = RegisteredRunner(name: RunnerName(trusted: "mine"), queue: QueueName(trusted: "q"))
      #expect(try await stores[0].claim([runner], consented: false).count == 1)
      try await stores[0].recoverRunning([RunnerSettings(name: runner.name, queue: runner.queue)], abandoned: [])
      #expect(try await stores[0].record(JobID(trusted: "running")).status == .queued)
    }
  }

  @Test func `a migration that older nodes tolerate keeps their leases`() async throws {
    try await StoreFixture.with { fixture in
      try await makeSchema(16, fixture)
      let store = try await fixture.open()
      #expect(try await store.peerLeases().map(\.session) == [202])
    }
  }
}
