import Testing

@testable import HTTPServer

struct HeartbeatTests {
  @Test("each silence gets one ping, and a disconnect after twice the interval")
  func silence() {
    var heartbeat = Heartbeat(interval: 10, now: 100)
    let first = [99, 109, 110, 119].map { heartbeat.check(now: $0) }
    #expect(first == [nil, nil, .ping, nil])
    heartbeat.reset(now: 119)
    let second = [120, 129, 139].map { heartbeat.check(now: $0) }
    #expect(second == [nil, .ping, .disconnect])
  }
}
