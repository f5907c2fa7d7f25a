import JobModel
import JobStoreConformance
import TestKit
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(5)))
struct WaitingJobCounterTests {
  @Test func `while the table is locked, the previous count is given, or an error if there is none`() async throws {
    try await StoreFixture.with { fixture in
      let (store, runner) = (try await fixture.open(), RunnerName(trusted: "r"))
      try await store.make(.sample("first", runner: "r"), .queued)
      #expect(await eventually { (try? await store.countWaiting(of: [runner])) == 1 })
      try await store.make(.sample("second", runner: "r"), .queued)
      let locker = try await PostgresConnection.open({ fixture.url }, defaults: [], on: fixture.loop)
      _ = try await Task(executorPreference: fixture.loop) {
        await locker.run([.begin, Statement(sql: "LOCK TABLE hero_jobs")])
      }.value.get()
      #expect(try await store.countWaiting(of: [runner]) == 1)
      await #expect(throws: JobStoreError.self) { try await store.countWaiting(of: [RunnerName(trusted: "other")]) }
      await Task(executorPreference: fixture.loop) { locker.close() }.value
      #expect(await eventually { (try? await store.countWaiting(of: [runner])) == 2 })
    }
  }
}
