import Testing

@testable import Supervisor

@Suite(.timeLimit(.minutes(5))) struct LeasedOwnershipTests {
  @Test func `a runner is yielded to a leaseholder, and adopted once that lease has ended`() async throws {
    try await withRegistry { registry, store in
      let (name, queue, peer) = (RunnerName(trusted: "r"), QueueName(trusted: "q"), NodeName(trusted: "m"))
      await registry.local.add(RunnerSettings(name: name, queue: queue), isStopped: false, epoch: 2)
      var entry = RegisteredRunner(name: name, queue: queue, epoch: 3)
      await store.report(.init(runners: [OwnedRunner(runner: entry, owner: peer, isAlive: true, isMine: false)]))
      #expect(await registry.ownership.failovers().isEmpty)
      #expect(await registry.local.runners.isEmpty)
      await store.report(.init(runners: [OwnedRunner(runner: entry, owner: peer, isAlive: false, isMine: false)]))
      entry.epoch = 4
      #expect(await registry.ownership.failovers() == [.host([entry], .vacant(adopted: 1))])
      registry.context.lifecycle.suspend("this node has lost its own lease")
      #expect(await registry.ownership.failovers().isEmpty)
    }
  }
}
