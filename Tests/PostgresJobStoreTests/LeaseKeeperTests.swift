import JobModel
import JobStoreConformance
import PostgresServer
import TestKit
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(10)))
struct LeaseKeeperTests {
  @Test("a lease that cannot be renewed is lost in time, and found again; what nobody took is still there")
  func lease() async throws {
    try await withProxy(lease: .seconds(5)) { fixture, store, proxy in
      let events = Events()
      await store.observe { events.add($0) }
      _ = try await store.claim(
        [RegisteredRunner(name: RunnerName(trusted: "r"), queue: QueueName(trusted: "q"))], consented: false)
      try await store.make(.sample("job", runner: "r"), .running)
      #expect(await store.leaseLoss() == nil)
      await proxy.setDown(true)
      #expect(await eventually { await store.leaseLoss() != nil })
      // Before others may take what it owns.
      let database = String(fixture.url.split(separator: "/").last!)
      #expect(
        try PostgresServer.shared.get().sql("SELECT is_over FROM hero_nodes", database: database) == "f")
      #expect(events.contains { if case .leaseLost = $0 { true } else { false } })
      await proxy.setDown(false)
      #expect(await eventually { await store.leaseLoss() == nil })
      #expect(await eventually { events.contains { if case .leaseRegained = $0 { true } else { false } } })
      #expect(try await store.transition(JobID(trusted: "job"), .requeue(at: .at(9))).status == .queued)
    }
  }

  @Test("the lease goes on when its connection is silent and no other can be made, since the readers renew it")
  func silentControl() async throws {
    try await withProxy(lease: .seconds(10)) { fixture, store, proxy in
      let events = Events()
      await store.observe { events.add($0) }
      // Only renewals write this.
      await proxy.silence("renew\0")
      #expect(await eventually { await proxy.hasSilenced() })
      #expect(await eventually { await store.controlConnector.connection == nil })
      // Renewed for longer than a lease.
      let database = String(fixture.url.split(separator: "/").last!)
      let server = try PostgresServer.shared.get()
      for _ in 0..<3 {
        let before = try server.sql("SELECT beat FROM hero_nodes", database: database)
        #expect(try await eventually { try server.sql("SELECT beat FROM hero_nodes", database: database) != before })
      }
      #expect(!events.contains { if case .leaseLost = $0 { true } else { false } })
      #expect(await store.leaseLoss() == nil)
      #expect(await store.controlConnector.connection == nil)
    }
  }
}
