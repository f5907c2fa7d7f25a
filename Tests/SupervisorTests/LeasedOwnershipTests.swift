import EventLoop
import Gossip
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

  // MARK: Removal at a former owner

  /// Tells the node that a peer has removed runner `r`, and returns when the node has cleaned up.
  private func learnRemoval(at registry: RunnerRegistry) async {
    let entry = RegisteredRunner(name: RunnerName(trusted: "r"), queue: QueueName(trusted: "q"), epoch: 3)
    var tombstone = RunnerClaim(entry, owner: NodeName(trusted: "m"))
    tombstone.state = .removed
    registry.view.learn(tombstone)
    await registry.hosting.yield(tombstone)
  }

  @Test func `a job that was queued again behind a removal fails, but only if its runner is removed`() async throws {
    try await withRegistry { registry, store in
      let job = sampleJob()
      _ = try await store.create(JobRecord(job: job, status: .queued, createdAt: .now), output: nil)
      try await registry.ownership.abandon(job.runner)
      #expect(await store.status("j") == .queued)
      await learnRemoval(at: registry)
      #expect(try await store.record(job.id).result == .error("its runner r was removed"))
    }
  }
}
