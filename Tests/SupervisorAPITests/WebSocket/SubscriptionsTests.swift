import EventLoop
import JSONRPC
import Synchronization
import TestKit
import Testing

@testable import SupervisorAPI

/// Subscriptions without a connection: what is sent is kept, as fast as the test lets it.
@Suite("Subscriptions", .timeLimit(.minutes(5)))
struct SubscriptionsTests {
  /// A client that takes a text when it is told to.
  private final class Client: Sendable {
    private let state = Mutex<(texts: [JSON], gates: [Gate])>(([], []))
    var texts: [JSON] { state.withLock { $0.texts } }

    func receive(_ text: [UInt8]) async -> Bool {
      let gate = Gate()
      let json = try? JSON.parse(text)
      state.withLock {
        $0.texts.append(json ?? .null)
        $0.gates.append(gate)
      }
      await gate.wait()
      return true
    }

    func takeNext() { state.withLock { $0.gates.isEmpty ? nil : $0.gates.removeFirst() }?.open() }
  }

  /// The numbers from 1; it notes how many were asked for, and whether it was cancelled.
  private final class Numbers: Sendable {
    let asked = Atomic(0)
    let wasCancelled = Atomic(false)
    private let last: Int

    init(to last: Int = .max) { self.last = last }

    func next() async throws(JSONRPCError) -> JSON? {
      let number = asked.add(1, ordering: .relaxed).newValue
      if Task.isCancelled { wasCancelled.store(true, ordering: .relaxed) }
      return number > last ? nil : .int(Int64(number))
    }
  }

  private func notification(_ id: String, _ kind: String, _ value: JSON) -> JSON {
    ["jsonrpc": "2.0", "method": "n.event", "params": ["subscription": .string(id), .init(kind): value]]
  }

  @Test("begin behind the answer, and ask for an event when the client has taken the one before")
  func backpressure() async throws {
    try await withLoop { loop in
      let (client, numbers) = (Client(), Numbers())
      let subscriptions = Subscriptions(on: loop) { await client.receive($0) }
      let first = Subscriptions.Opener(subscriptions, message: 1)
      let id = try await first.open("n.event") { () async throws(JSONRPCError) in try await numbers.next() }
      // The answer of another message tells nobody the id of this one.
      await subscriptions.begin(Subscriptions.Opener(subscriptions, message: 2))
      try await loop.sleep(for: .milliseconds(20))
      #expect(numbers.asked.load(ordering: .relaxed) == 0)
      await subscriptions.begin(first)
      for number in 1...3 {
        #expect(await eventually { client.texts.count == number })
        try await loop.sleep(for: .milliseconds(10))
        #expect(numbers.asked.load(ordering: .relaxed) == number)
        #expect(client.texts.last == notification(id, "result", .int(Int64(number))))
        client.takeNext()
      }
      await subscriptions.endAll()
      #expect(await !first.close("n.event", id))
      await #expect(throws: JSONRPCError.self) {
        _ = try await first.open("n.event") { () async throws(JSONRPCError) in nil }
      }
    }
  }

  @Test("end by their method only, once, and with an error if their source does")
  func ends() async throws {
    try await withLoop { loop in
      let client = Client()
      let subscriptions = Subscriptions(on: loop) { await client.receive($0) }
      let opener = Subscriptions.Opener(subscriptions, message: 1)
      let id = try await opener.open("n.event") { () async throws(JSONRPCError) in throw .notFound("job", "x") }
      #expect(await !opener.close("other.event", id))
      #expect(await !opener.close("n.event", "\(id)0"))
      await subscriptions.begin(opener)
      #expect(await eventually { client.texts == [notification(id, "error", JSONRPCError.notFound("job", "x").json)] })
      client.takeNext()
      #expect(await eventually { await !opener.close("n.event", id) })

      let other = try await opener.open("n.event") { () async throws(JSONRPCError) in
        await Gate().wait()
        return nil
      }
      await subscriptions.begin(opener)
      #expect(await opener.close("n.event", other))
      #expect(await !opener.close("n.event", other))
      for _ in 0..<Subscriptions.maximumCount {
        _ = try await opener.open("n.event") { () async throws(JSONRPCError) in nil }
      }
      let error = await #expect(throws: JSONRPCError.self) {
        _ = try await opener.open("n.event") { () async throws(JSONRPCError) in nil }
      }
      #expect(error?.code == -32003)
      await subscriptions.endAll()
    }
  }
}
