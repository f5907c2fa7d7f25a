import EventLoop
import Logging
import Testing

@testable import SQLiteJobStore

@Suite(.timeLimit(.minutes(10)))
struct RetentionClockTests {
  @Test func `confirming a jump returns its size once, and saves the clock`() async throws {
    try await StoreFixture.with { fixture in
      let connections = Connections(try DatabasePool(path: fixture.path), on: fixture.loop)
      try await connections.writing { try Schema.migrate($0) }
      let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
      let clock = RetentionClock(StoreClock("0 0 0 0 boot - -")!, connections, logger: logger) {
        StoreClock.Reading(date: 7_200_005, sinceBoot: 5, bootID: "boot")
      }
      let jumps = await Task(executorPreference: fixture.loop) { await [clock.confirm(), clock.confirm()] }.value
      #expect(jumps == [7_200_000, 0])
      let saved = try await connections.writing {
        try $0.text("SELECT value FROM meta WHERE key = 'clock'")
      }
      #expect(saved == "5 7200000 7200005 5 boot - -")
      connections.pool.close()
    }
  }
}
