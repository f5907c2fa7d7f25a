import Supervisor
import Testing

@testable import Hosting
@testable import JobModel
@testable import Registry

@Suite(.timeLimit(.minutes(5))) struct JobGiverTests {
  @Test func `a job moves only to the new owner, under its latest offer`() async throws {
    try await TestNode.run { node async throws in
      await node.registry.placement.stop()
      let giver = try #require(node.registry.ownership as? GossipOwnership).giver
      let (job, owner) = (sampleJob(runner: "away"), NodeName(trusted: "n2"))
      _ = try await node.store.create(JobRecord(job: job, status: .queued, createdAt: .now), output: nil)
      let entry = RegisteredRunner(name: job.runner, queue: QueueName(trusted: "away"), epoch: 2, newOwner: owner)
      await giver.begin(ReleasedRunner(entry: entry))
      func offers(to receiver: NodeName, epoch: UInt64) async throws -> [TransferID] {
        try await giver.release(TransferRequest(runner: job.runner, epoch: epoch, receiver: receiver)).waiting.offers
          .map(
            \.transfer)
      }
      await #expect(throws: SupervisorError.self) { try await offers(to: owner, epoch: 1) }
      await #expect(throws: SupervisorError.self) { try await offers(to: NodeName(trusted: "n3"), epoch: 2) }
      let ids = try await offers(to: owner, epoch: 2) + offers(to: owner, epoch: 2)
      // A receiver repeats a claim whose response was lost.
      for _ in 0..<2 { #expect(await giver.claim(ids) == [false, true]) }
      let moved = try await node.store.transfers().moved
      #expect(moved.map(\.job) == [job.id])
      await giver.cancel(job.runner)
    }
  }

  @Test func `unmet dependencies are offered with their job`() async throws {
    try await TestNode.run { node async throws in
      await node.registry.placement.stop()
      let giver = try #require(node.registry.ownership as? GossipOwnership).giver
      let (job, owner) = (sampleJob(runner: "away"), NodeName(trusted: "n2"))
      let record = JobRecord(job: job, status: .queued, createdAt: .now, unmetDependencies: [])
      _ = try await node.store.create(record, output: nil)
      let entry = RegisteredRunner(name: job.runner, queue: QueueName(trusted: "away"), epoch: 2, newOwner: owner)
      await giver.begin(ReleasedRunner(entry: entry))
      let request = TransferRequest(runner: job.runner, epoch: 2, receiver: owner)
      #expect(try await giver.release(request).waiting.offers.map(\.record.unmetDependencies) == [[]])
      await giver.cancel(job.runner)
    }
  }
}
