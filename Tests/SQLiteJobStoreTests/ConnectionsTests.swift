import EventLoop
import Synchronization
import Testing

@testable import SQLiteJobStore

@Suite(.timeLimit(.minutes(10)))
struct ConnectionsTests {
  @Test func `each read counts as a use until it is answered, even if it is queued or fails`() async throws {
    try await StoreFixture.with { fixture in
      let connections = Connections(try await fixture.open().pool, on: fixture.loop)
      await Task(executorPreference: fixture.loop) {
        let answers = Mutex<Set<Int64?>>([])
        for sql in ["nonsense", "SELECT 1", "SELECT 2"] {
          let read = { @Sendable (database: Database) in try database.int(sql) }
          connections.read(read) { result in answers.withLock { _ = $0.insert(try? result.get()) } }
        }
        #expect(connections.uses == 3)
        await connections.progress.waitUnlessCancelled(while: { connections.uses > 0 }, atMost: .seconds(120))
        let found = answers.withLock { $0 }
        #expect(found == [nil, 1, 2])
      }.value
    }
  }
}
