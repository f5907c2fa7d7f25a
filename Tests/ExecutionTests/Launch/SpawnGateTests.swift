import EventLoop
import Glibc
import Synchronization
import TestKit
import Testing

@testable import Execution

@Suite(.timeLimit(.minutes(5))) struct SpawnGateTests {
  @Test func `the loop polls between slow starts, and a job passes a burst of services`() async throws {
    try await withLoop { loop in
      let (gate, order) = (SpawnGate(on: loop), Order())
      let lanes: [SpawnGate.Lane] = [.services, .services, .services, .services, .jobs]
      _ = await lanes.concurrentMap(on: loop) { lane in
        await gate.waitForTurn(in: lane)
        _ = try? gate.spawn { () throws(UVError) in usleep(11_000) }
        order.text.withLock { $0 += lane == .jobs ? "j" : "s" }
        loop.executeAfterPoll { order.text.withLock { $0 += "." } }
      }
      await loop.yieldToIO()
      #expect(order.text.withLock { $0 } == "s.j.s.s.s.")
    }
  }

  @Test func `a burst of services pauses after a slow round, and jobs continue`() async throws {
    try await withLoop { loop in
      let (gate, order) = (SpawnGate(on: loop), Order())
      let lanes: [SpawnGate.Lane] = Array(repeating: .services, count: 9) + [.jobs, .jobs, .jobs]
      _ = await lanes.concurrentMap(on: loop) { lane in
        await gate.waitForTurn(in: lane)
        _ = try? gate.spawn { () throws(UVError) in usleep(order.text.withLock { $0.isEmpty } ? 300_000 : 0) }
        order.text.withLock { $0 += lane == .jobs ? "j" : "s" }
      }
      #expect(order.text.withLock { $0 } == "sjjjssssssss")
    }
  }

  private final class Order: Sendable { let text = Mutex("") }
}
