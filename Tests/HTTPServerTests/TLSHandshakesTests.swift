import EventLoop
import Glibc
import Synchronization
import TLS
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

  @Test("leaves clients in the backlog while many handshakes wait for their thread, and serves them afterwards")
  func backPressure() async throws {
    final class Flag: Sendable { let isSet = Atomic(false) }
    try await ServerFixture.run(tls: TestAuthority().server()) { fixture in
      let (server, released) = (fixture.server, Flag())
      let work = server.handshakeWork
      let blocker = Task { await work.run { while !released.isSet.load(ordering: .acquiring) { usleep(1000) } } }
      func waiting() async -> Int {
        await withCheckedContinuation { continuation in
          fixture.loop.execute { continuation.resume(returning: work.count) }
        }
      }
      func accepted() async -> Int {
        await server.statistics.handshakeBudget.unauthenticated / TLSStream.handshakeBytes
      }
      #expect(await eventually { await waiting() == 1 })
      var clients: [RawClient] = []
      for count in 2...16 {
        clients.append(try fixture.client())
        await clients.last!.send([22, 3, 1, 2, 0])
        #expect(await eventually { await waiting() == count })
      }
      for _ in 0..<5 { clients.append(try fixture.client()) }
      // The first of these five makes the server pause, and queue the marker at which it resumes.
      #expect(await eventually { await waiting() == 17 })
      #expect(await accepted() == 16)
      released.isSet.store(true, ordering: .releasing)
      await blocker.value
      #expect(await eventually { await accepted() == 20 })
      withExtendedLifetime(clients) {}
    }
  }
}
