import Testing

@testable import HTTPServer

struct TimeoutsInMillisecondsTests {
  @Test(arguments: [(-1, 10), (200, 50), (60_000, 1000)])
  func `the sweep interval is a quarter of the shortest timeout, within bounds`(timeout: Int, interval: Int) {
    var configuration = HTTPServerConfiguration()
    configuration.halfCloseGrace = .seconds(60)
    configuration.lingerTimeout = .milliseconds(timeout)
    #expect(TimeoutsInMilliseconds(configuration).sweepInterval == UInt64(interval))
  }
}
