import EventLoop
import JobModel
import Logging
import TestKit
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(10)))
struct StallDetectorTests {
  @Test func `a stall keeps its first reason, and the next response ends it once`() async throws {
    try await withLoop { loop in
      let options = PostgresJobStore.Options(url: "", node: NodeName(trusted: "n"), instance: "i")
      let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
      let context = StoreContext(options, session: 1, loop: loop, logger: logger)
      var (probes, recoveries) = (0, 0)
      context.makeTask = { _ in
        probes += 1
        return Task {}
      }
      let detector = StallDetector(context, pool: ConnectionPool(context, schema: .init(version: 0, oldestWriter: 0)))
      detector.onRecovery = { recoveries += 1 }
      for reason in ["lock", "disk"] { detector.stalled(because: reason) }
      #expect(detector.stall == "lock")
      for _ in 0..<2 { detector.answered() }
      #expect(detector.stall == nil)
      detector.stalled(because: "disk")
      #expect([detector.count, recoveries, probes] == [2, 1, 1])
      await context.cancelBackgroundTasks()
    }
  }
}
