import Distributed
import EventLoop
import Gossip
import Synchronization
import Testing

@testable import Cluster
@testable import Wire

@Suite(.timeLimit(.minutes(1))) struct FrequentFunctionTests {
  /// A call as it travels, to the greeter of the node "b".
  private func message(on loop: EventLoop, _ call: (Greeter) async throws -> Void) async throws -> [UInt8] {
    let message = Mutex<[UInt8]>([])
    let caller = ClusterSystem(node: MemberName("a"), loop: loop, errors: TestError.self) {
      (_, bytes, _) async throws(ClusterError) in
      message.withLock { $0 = bytes }
      throw .cancelled
    }
    try? await call(try Greeter.resolve(id: ClusterActorID(node: MemberName("b"), kind: "Greeter"), using: caller))
    return message.withLock { $0 }
  }

  @Test func `a frequent function answers as it does by way of the runtime, which is not asked`() async throws {
    let loop = try EventLoop()
    loop.start()
    let calls = Atomic(0)
    let functions = FrequentFunctions([
      "ClusterTests.Greeter.greet(_:times:)": { actor, arguments in
        calls.add(1, ordering: .relaxed)
        return try await (actor as! Greeter).greet(try arguments.value(), times: try arguments.value())
      },
      "ClusterTests.Greeter.refuse(_:)": { actor, arguments in
        calls.add(1, ordering: .relaxed)
        try await (actor as! Greeter).refuse(try arguments.value())
        return true
      },
    ])
    let none = FrequentFunctions()
    let systems = [functions, none].map {
      ClusterSystem(node: MemberName("b"), loop: loop, errors: TestError.self, functions: $0) {
        (peer, _, _) async throws(ClusterError) in throw .cancelled
      }
    }
    let greeters = systems.map { Greeter(actorSystem: $0) }
    let greeting = try await message(on: loop) { _ = try await $0.greet("you", times: 2) }
    let refusal = try await message(on: loop) { try await $0.refuse("no") }
    let other = try await message(on: loop) { _ = try await $0.cancellations() }
    // The last one has too few arguments.
    for (bytes, count) in [(greeting, 1), (greeting, 2), (refusal, 3), (other, 3), (greeting.dropLast(), 4)] {
      let answer = await systems[0].carryOut(Array(bytes), from: 0)
      #expect(!answer.isEmpty)
      #expect(await systems[1].carryOut(Array(bytes), from: 0) == answer)
      #expect(calls.load(ordering: .relaxed) == count)
    }
    withExtendedLifetime(greeters) {}
    await loop.stop()
  }
}
