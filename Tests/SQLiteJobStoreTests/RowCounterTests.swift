import JobStoreConformance
import Supervisor
import Testing

@testable import SQLiteJobStore

struct RowCounterTests {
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
}
