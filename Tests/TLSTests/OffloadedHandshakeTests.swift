import EventLoop
import Glibc
import Synchronization
import TLS
import TLSFixtures
import TestKit
import Testing

@Suite("A handshake off the loop", .timeLimit(.minutes(5)))
struct OffloadedHandshakeTests {
  /// A server's handshake whose first step waits behind other work, until `release`.
  private final class Held {
    let server: TLSStream
    let client: TLSStream
    let work: SerialWork
    private(set) var outcomes: [TLSError?] = []
    private let isReleased = Flag()

    private final class Flag: Sendable { let value = Atomic(false) }

    init(_ serverContext: TLSContext, _ clientContext: TLSContext, on loop: EventLoop) async throws {
      let wires = try await Wires.make(on: loop)
      server = TLSStream(accepting: wires.server, serverContext)
      client = TLSStream(connecting: wires.client, to: "localhost", clientContext)
      work = SerialWork(on: loop)
      Task(executorPreference: loop) { [work, isReleased] in
        await work.run { while !isReleased.value.load(ordering: .acquiring) { usleep(1000) } }
      }
      #expect(await eventually { work.count == 1 })
      server.handshake(on: work) { [unowned self] in outcomes.append($0) }
      client.handshake { _ in }
      #expect(await eventually { work.count == 2 })
    }

    func release() { isReleased.value.store(true, ordering: .releasing) }

    func close() {
      client.close()
      server.close()
    }
  }

  @Test("answers only when its thread gets to it, and then carries bytes")
  func completes() async throws {
    try await withLoop { loop in
      let authority = TestAuthority()
      let held = try await Held(authority.server(), .client(servers: authority.trusted()), on: loop)
      #expect(held.server.writtenBytes == 0 && held.outcomes.isEmpty)
      held.release()
      #expect(await eventually { held.outcomes == [nil] })
      let inbox = Inbox(held.server)
      held.client.write(Array("hello".utf8))
      #expect(await eventually { inbox.text == "hello" })
      held.close()
    }
  }

  @Test("fails for the same reason as on the loop")
  func fails() async throws {
    try await withLoop { loop in
      let (server, client) = (try TestAuthority().server(), try TLSContext.client(servers: TestAuthority().trusted()))
      let ends = try await Ends.make(on: loop, server, client)
      ends.close()
      let held = try await Held(server, client, on: loop)
      held.release()
      #expect(await eventually { !held.outcomes.isEmpty })
      #expect(ends.serverError != nil && held.outcomes == [ends.serverError])
      held.close()
    }
  }

  @Test("ends once and sends nothing if the stream is closed meanwhile")
  func closed() async throws {
    try await withLoop { loop in
      let authority = TestAuthority()
      let held = try await Held(authority.server(), .client(servers: authority.trusted()), on: loop)
      held.close()
      held.release()
      await held.work.run {}
      #expect(held.outcomes == [.closed] && held.server.writtenBytes == 0)
    }
  }
}
