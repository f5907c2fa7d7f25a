import EventLoop
import Testing

struct LogThrottleTests {
  @Test func `a throttled log says how many lines it left out`() {
    let start = ContinuousClock.now
    var log = LogThrottle()
    #expect([1, 1.5, 1.9, 2].map { log.admit(at: start + .seconds($0)) } == [0, nil, nil, 2])
    log = LogThrottle(interval: .seconds(60))
    #expect([0, 59, 60].map { log.admit(at: start + .seconds($0)) } == [0, nil, 1])
  }
}
