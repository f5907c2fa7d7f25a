import Testing

@testable import Supervisor

@Suite(.timeLimit(.minutes(5))) struct GossipOwnershipTests {
  @Test func `a released runner returns only with a newer epoch, which ends its transfer`() async throws {
    try await TestNode.run { node async throws in
      await node.registry.placement.stop()
      let (ownership, job, peer) = (node.registry.ownership, sampleJob(), NodeName(trusted: "n2"))
      try await node.registry.create(job)
      await ownership.release(job.runner, to: peer, epoch: 2)
      for (epoch, returns) in [(UInt64(1), false), (3, true)] {
        let entry = RegisteredRunner(name: job.runner, queue: QueueName(trusted: "q"), epoch: epoch)
        _ = try await ownership.acquire([entry], from: nil)
        #expect(await node.registry.local.runners[job.runner]?.epoch == (returns ? epoch : nil))
        #expect(await ownership.newOwner(of: job.runner) == (returns ? nil : peer))
      }
    }
  }

  @Test func `the removal of a released runner fails its created jobs too`() async throws {
    try await TestNode.run { node async throws in
      await node.registry.placement.stop()
      let (ownership, job) = (node.registry.ownership, sampleJob())
      try await node.registry.create(job)
      await ownership.release(job.runner, to: NodeName(trusted: "n2"), epoch: 2)
      try await ownership.abandon(job.runner)
      #expect(try await node.store.record(job.id).result == .error("its runner r was removed"))
    }
  }
}
