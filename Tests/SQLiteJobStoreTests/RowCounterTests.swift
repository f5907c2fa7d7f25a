import Dispatch
import JobModel
import JobStoreConformance
import Synchronization
import TestKit
import Testing

@testable import SQLiteJobStore

@Suite(.timeLimit(.minutes(5))) struct RowCounterTests {
  @Test func `a count includes earlier rows and follows later commits`() async throws {
    try await StoreFixture.with { fixture in
      let (store, runner) = (try await fixture.open(), RunnerName(trusted: "runner"))
      let first = try await store.make(.sample("first"), .queued)
      #expect(try await store.countWaiting() == [runner: 1])
      let second = try await store.make(.sample("second"), .queued)
      #expect(try await store.countWaiting() == [runner: 2])
      try await store.delete(first.id)
      _ = try await store.transition(second.id, .start(at: .at(2)))
      #expect(try await store.countWaiting().isEmpty)
    }
  }

  @Test func `finds the runners with a backlog, and no others`() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      #expect(try await store.runnersWithBacklog().isEmpty)
      let jobs: [(String, JobStatus)] = [
        ("c", .queued), ("b", .running), ("a", .queued), ("c", .queued), ("d", .created),
      ]
      for (number, (runner, status)) in jobs.enumerated() {
        _ = try await store.make(.sample("\(number)", runner: runner), status)
      }
      #expect(try await store.runnersWithBacklog().map(\.rawValue) == ["a", "c"])
    }
  }

  @Test(.serialized, arguments: [false, true])
  func `a job is committed during a count, and is counted once`(bypassesUpdate: Bool) async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      _ = try await store.make(.sample("before"), .queued)
      let counter = RowCounter<HeldCount>(store.connections)
      HeldCount.hasBegun.store(false, ordering: .relaxed)
      let count = Task(executorPreference: fixture.loop) { try await counter.value().jobs }
      #expect(await eventually { HeldCount.hasBegun.load(ordering: .relaxed) })
      _ = try await store.make(.sample("during"), .queued)
      await Task(executorPreference: fixture.loop) {
        if bypassesUpdate { counter.invalidate() } else { counter.update { $0.jobs += 1 } }
      }.value
      HeldCount.mayGoOn.signal()
      #expect(try await count.value == 2)
    }
  }
}

/// Counts all jobs. The first count after `hasBegun` was cleared waits for `mayGoOn` before it reads anything.
private struct HeldCount: RowCount {
  struct NotReleased: Error {}
  static let hasBegun = Atomic(false)
  static let mayGoOn = DispatchSemaphore(value: 0)
  var jobs = 0

  init() {}

  init(in database: Database) throws {
    if !Self.hasBegun.exchange(true, ordering: .relaxed), Self.mayGoOn.wait(timeout: .now() + 240) == .timedOut {
      throw NotReleased()
    }
    jobs = Int(try database.int("SELECT count(*) FROM jobs")!)
  }

  mutating func add(_ changes: HeldCount) { jobs += changes.jobs }
}
