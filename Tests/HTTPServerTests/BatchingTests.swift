import EventLoop
import Glibc
import HTTPServer
import Synchronization
import TestKit
import Testing

@Suite("Requests that arrive together", .timeLimit(.minutes(5)))
struct BatchingTests {
  @Test("are all read before the first is handled, and all handled before the first is answered")
  func phases() async throws {
    let request = "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
    let server = Mutex<HTTPServer?>(nil)
    let handler: HTTPHandler = { _ in
      let counters = await server.withLock { $0! }.statistics
      return .text("\(counters.bytesIn) read, \(counters.bytesOut) written")
    }
    try await ServerFixture.run(handler: handler) { fixture in
      server.withLock { $0 = fixture.server }
      let clients = try (0..<3).map { _ in try fixture.client() }
      #expect(await eventually { await fixture.server.statistics.accepted == 3 })
      // Block the loop until all requests are in their sockets, so that one poll finds them.
      let isBlocked = Gate()
      let areSent = Atomic(false)
      fixture.loop.execute {
        isBlocked.open()
        while !areSent.load(ordering: .acquiring) { usleep(1000) }
      }
      await isBlocked.wait()
      for client in clients { await client.send(request) }
      areSent.store(true, ordering: .releasing)
      for client in clients { #expect(try await client.answer().text == "\(3 * request.utf8.count) read, 0 written") }
    }
  }

  @Test("a 100 (Continue) does not overtake a response that waits for other work")
  func continueInOrder() async throws {
    let loop = Mutex<EventLoop?>(nil)
    let handler: HTTPHandler = { request in
      loop.withLock { $0! }.execute {}
      return .text(request.path)
    }
    try await ServerFixture.run(handler: handler) { fixture in
      loop.withLock { $0 = fixture.loop }
      let client = try fixture.client()
      await client.send(
        "GET /first HTTP/1.1\r\nHost: localhost\r\n\r\n"
          + "POST /second HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n")
      #expect(try await client.answer().text == "/first")
      #expect(try await client.answer().status == 100)
      await client.send("hello")
      #expect(try await client.answer().text == "/second")
    }
  }
}
