import JobModel
import JobStoreConformance
import Testing

@testable import SQLiteJobStore

@Suite(.timeLimit(.minutes(10)))
struct RejectedWriteTests {
  @Test(arguments: ["INSERT ON jobs", "UPDATE ON jobs", "INSERT ON log"])
  func `the store is unavailable for as long as a table rejects writes`(event: String) async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let other = try Database(path: fixture.path, busyTimeout: .seconds(60))
      try other.execute("CREATE TRIGGER fault BEFORE \(event) BEGIN SELECT RAISE(ABORT, 'frozen'); END")
      await #expect(throws: JobStoreError.self) { try await store.make(.sample("job"), .queued) }
      #expect(await store.unavailability() == "frozen")
      try other.execute("DROP TRIGGER fault")
      #expect(await store.unavailability() == nil)
      #expect(try other.int("SELECT count(*) FROM jobs WHERE id <> 'job'") == 0)
    }
  }

  @Test func `no step follows an end that was given up at shutdown`() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let first = try await store.make(.sample("first"), .running).job.id
      let next = try await store.make(.sample("next"), .queued).job.id
      let other = try Database(path: fixture.path, busyTimeout: .seconds(60))
      try other.execute("CREATE TRIGGER fault BEFORE UPDATE ON jobs BEGIN SELECT RAISE(ABORT, 'frozen'); END")
      await store.abandonWrites()
      await #expect(throws: JobStoreError.self) {
        try await store.transition(first, .finish(.completed, .success(""), nil, at: .at(3)))
      }
      try other.execute("DROP TRIGGER fault")
      await #expect(throws: JobStoreError.self) { try await store.transition(next, .start(at: .at(4))) }
    }
  }
}
