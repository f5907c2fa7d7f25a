import TLSFixtures
import TestKit
import Testing

@testable import HTTPServer

@Suite(.timeLimit(.minutes(5)))
struct TLSHandshakesTests {
  @Test("gives up a handshake that does not come to its end in time, and one that says nothing")
  func slow() async throws {
    var hasty = HTTPServerConfiguration()
    hasty.headerTimeout = .milliseconds(200)
    try await ServerFixture.run(hasty, tls: TestAuthority().server()) { fixture in
      let silent = try fixture.client()
      let slow = try fixture.client()
      await slow.send([22, 3, 1, 2, 0])
      #expect(try await silent.isAtEnd())
      while await !slow.isReadable(withinMilliseconds: 20) { await slow.send([1]) }
      #expect(await eventually { await fixture.server.statistics.handshakes.failed["timeout"] == 2 })
    }
  }

  @Test("lets go of a peer that closed its half during the handshake, and of one that resets")
  func halfOpen() async throws {
    try await ServerFixture.run(tls: TestAuthority().server()) { fixture in
      let half = try fixture.client()
      half.halfClose()
      #expect(try await half.isAtEnd())
      try fixture.client().reset()
      #expect(await eventually { await fixture.server.statistics.handshakes.failed["closed"] == 2 })
    }
  }
}
