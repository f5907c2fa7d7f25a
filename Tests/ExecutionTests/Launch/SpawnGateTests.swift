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

  @Test(arguments: [
    (SpawnGate.Lane.services, SpawnGate.Lane.jobs), (.services, .checks), (.checks, .services), (.checks, .jobs),
  ])
  func `a burst pauses after a slow round, and the other lanes continue`(burst: SpawnGate.Lane, other: SpawnGate.Lane)
    async throws
  {
    try await withLoop { loop in
      let (gate, order) = (SpawnGate(on: loop), Order())
      let lanes = Array(repeating: burst, count: 9) + [other, other, other]
      _ = await lanes.concurrentMap(on: loop) { lane in
        await gate.waitForTurn(in: lane)
        _ = try? gate.spawn { () throws(UVError) in usleep(order.text.withLock { $0.isEmpty } ? 300_000 : 0) }
        order.text.withLock { $0 += lane == burst ? "b" : "o" }
      }
      #expect(order.text.withLock { $0 } == "booobbbbbbbb")
    }
  }

  @Test func `slow starts of jobs do not keep a burst of services paused`() async throws {
    try await withLoop { loop in
      let (gate, order) = (SpawnGate(on: loop), Order())
      let lanes: [SpawnGate.Lane] = Array(repeating: .services, count: 10) + [.jobs]
      _ = await lanes.concurrentMap(on: loop) { lane in
        repeat {
          await gate.waitForTurn(in: lane)
          let isSlow = lane == .jobs || order.text.withLock { $0.isEmpty }
          _ = try? gate.spawn { () throws(UVError) in usleep(isSlow ? 210_000 : 0) }
          order.text.withLock { $0 += lane == .jobs ? "j" : "s" }
        } while lane == .jobs && order.text.withLock({ $0.count { $0 == "s" } < 2 && $0.count < 60 })
      }
      #expect(order.text.withLock { $0.count { $0 == "j" } } < 59)
    }
  }

  @Test func `dismissed waiters leave a pause without a turn, and the last one ends it`() async throws {
    try await withLoop { loop in
      let (gate, owners) = (SpawnGate(on: loop), (0..<10).map { _ in Order() })
      let turns = await Array(owners.indices).concurrentMap(on: loop) { index in
        let hasTurn = await gate.waitForTurn(in: index < 9 ? .services : .jobs, as: ObjectIdentifier(owners[index]))
        if index == 0 { _ = try? gate.spawn { () throws(UVError) in usleep(300_000) } }
        if index == 9 { for owner in owners { gate.dismiss(ObjectIdentifier(owner)) } }
        return hasTurn
      }
      #expect(turns == [true] + Array(repeating: false, count: 8) + [true])
      // Only a caller that waits can be dismissed.
      loop.execute { gate.dismiss(ObjectIdentifier(gate)) }
      #expect(await gate.waitForTurn(in: .services, as: ObjectIdentifier(gate)))
    }
  }

  private final class Order: Sendable { let text = Mutex("") }
}
