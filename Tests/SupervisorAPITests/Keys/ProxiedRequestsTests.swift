import HTTPServer
import Logging
import Synchronization
import Testing

@testable import SupervisorAPI

struct ProxiedRequestsTests {
  private final class LineCounter: Sendable {
    let count = Atomic(0)
  }

  private struct Handler: LogHandler {
    let lines: LineCounter
    var metadata: Logger.Metadata = [:]
    var logLevel = Logger.Level.info

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
      get { nil }
      set {}
    }

    func log(event: LogEvent) { lines.count.add(1, ordering: .relaxed) }
  }

  @Test func `every rejection is counted, but only the first of a burst is logged`() {
    let lines = LineCounter()
    let requests = ProxiedRequests(logger: Logger(label: "test") { _ in Handler(lines: lines) })
    let call = APICall(HTTPRequest(method: .post, target: "/", peer: .user(uid: 0)))
    for _ in 1...3 { requests.refused(call, field: "Via") }
    let logged = lines.count.load(ordering: .relaxed)
    #expect(requests.count == 3)
    #expect(logged == 1)
  }
}
