import EventLoop
import TestKit
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(10)))
struct ConnectorTests {
  @Test func `a failed attempt is reported as an outage and retried`() async throws {
    try await withLoop { loop in
      var failures = 0
      let failed = Waiters(on: loop)
      let connector = Connector(
        on: loop, open: { () async throws(PostgresError) in throw .notConnected("refused") }, setUp: { _ in },
        onConnect: {},
        onFailure: { _ in
          failures += 1
          failed.resumeAll()
        })
      connector.start()
      await failed.waitUnlessCancelled(while: { failures < 2 }, atMost: .seconds(120))
      #expect(failures >= 2)
      #expect(connector.outage == .notConnected("refused"))
      await connector.close()
    }
  }
}
