import TestKit
import Testing

@testable import HTTPServer

@Suite("Sweeps of idle connections", .timeLimit(.minutes(5)))
struct SweepTests {
  /// The idle timeout outlasts the test, so only a sweep that has resumed can find the other timeout.
  private static func configuration() -> HTTPServerConfiguration {
    var configuration = HTTPServerConfiguration()
    configuration.idleTimeout = .seconds(3600)
    configuration.bodyTimeout = .milliseconds(100)
    return configuration
  }

  @Test("pause while all connections are idle, and resume for a request or a new connection", arguments: [true, false])
  func resume(isNewConnection: Bool) async throws {
    try await ServerFixture.run(Self.configuration()) { fixture in
      let idle = try fixture.client()
      await idle.send("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
      #expect(try await idle.answer().status == 200)
      #expect(await eventually { await fixture.server.nextSweep ?? .zero > .seconds(1800) })
      let slow = isNewConnection ? try fixture.client() : idle
      await slow.send("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n\r\n")
      #expect(try await slow.answer().status == 408)
    }
  }
}
