import EventLoop
import JobModel
import JobStoreConformance
import PostgresServer
import Synchronization
import TestKit
import Testing

@testable import PostgresJobStore

// Connections that end in the middle, and servers that go away and come back.

@Suite("The database away", .timeLimit(.minutes(10)))
struct OutageTests {

  @Test("while it is away, new jobs are refused with a hint when to try again, and ends are kept and written later")
  func away() async throws {
    try await withProxy { fixture, store, proxy in
      let events = Events()
      await store.observe { events.add($0) }
      try await store.make(.sample("running"), .running)
      try await store.make(.sample("waiting"), .queued)
      let wait = Task { try await store.finished(JobID(trusted: "running")) }
      #expect(await eventually { await store.waits == 1 })
      // It has looked, and waits.
      #expect(await eventually { await store.statistics.reads == 1 })
      await proxy.setDown(true)
      #expect(await eventually { await store.unavailability() != nil })
      let refusal = await attempt { () async throws(JobStoreError) in try await store.create(.created(.sample("new"))) }
      guard case .failure(.unavailable(let reason, 1000)) = refusal, reason.hasPrefix("the database is not available: ")
      else {
        Issue.record("\(refusal)")
        return
      }
      let end = Task { try await store.transition(JobID(trusted: "running"), .completed()) }
      let start = Task { try await store.transition(JobID(trusted: "waiting"), .start(at: .at(7))) }
      try await fixture.loop.sleep(for: .milliseconds(300))
      await proxy.setDown(false)
      #expect(try await end.value.status == .completed)
      #expect(try await start.value.attempt == 1)
      #expect(try await wait.value.status == .completed)
      #expect(await eventually { events.contains { if case .recovered = $0 { true } else { false } } })
      #expect(await store.unavailability() == nil)
      #expect(try await store.create(.created(.sample("new"))).isNew)
    }
  }

  @Test("killed and started again, or replaced by its standby, it has every job that was acknowledged")
  func failover() async throws {
    let primary = try PostgresServer(settings: ["synchronous_commit = on"])
    defer { primary.remove() }
    let standby = try PostgresServer(following: primary)
    defer { standby.remove() }
    try primary.sql("ALTER SYSTEM SET synchronous_standby_names = '*'")
    try primary.sql("SELECT pg_reload_conf()")
    let url =
      "postgresql://hero@127.0.0.1:\(primary.port),127.0.0.1:\(standby.port)/hero?target_session_attrs=read-write"
    try await StoreFixture.with(url: url) { fixture in
      let store = try await fixture.open()
      let ledger = Acknowledged()
      try await withThrowingDiscardingTaskGroup { group in
        for client in 0..<4 {
          group.addTask {
            var number = 0
            while !ledger.isDone {
              number += 1
              let id = "job-\(client)-\(number)"
              let answer = await attempt { () async throws(JobStoreError) in
                try await store.create(.queued(.sample(id)))
              }
              switch answer {
              case .success: ledger.add(id)
              case .failure: try await fixture.loop.sleep(for: .milliseconds(10))
              }
            }
          }
        }
        group.addTask {
          try await fixture.loop.sleep(for: .milliseconds(500))
          try primary.kill()
          try primary.start()
          try await fixture.loop.sleep(for: .milliseconds(1000))
          try primary.kill()
          try standby.promote()
          let before = ledger.ids.count
          #expect(await eventually { ledger.ids.count > before + 20 })
          ledger.end()
        }
      }
      let ids = Set(try await store.unfinished().map(\.id.rawValue))
      let lost = ledger.ids.subtracting(ids)
      #expect(lost.isEmpty, "\(lost.sorted())")
      #expect(ids.count > 20)
    }
  }
}

/// What a store has said yes to.
private final class Acknowledged: Sendable {
  private let state = Mutex<(ids: Set<String>, isDone: Bool)>(([], false))
  var ids: Set<String> { state.withLock { $0.ids } }
  var isDone: Bool { state.withLock { $0.isDone } }
  func add(_ id: String) { state.withLock { _ = $0.ids.insert(id) } }
  func end() { state.withLock { $0.isDone = true } }
}
