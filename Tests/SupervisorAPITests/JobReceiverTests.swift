import Testing

@testable import Supervisor

@Suite(.timeLimit(.minutes(5))) struct JobReceiverTests {
  @Test func `a staged job is in transit until its giver confirms the move`() async throws {
    try await TestNode.run { node async throws in
      let receiver = try #require(node.registry.ownership as? GossipOwnership).receiver
      let (job, id) = (sampleJob(), TransferID.random())
      let staged = IncomingJob(
        transfer: id, record: JobRecord(job: job, createdAt: .now), giver: NodeName(trusted: "n2"))
      try await node.store.keep([staged])
      await receiver.restore([staged])
      await #expect(throws: SupervisorError.moving(job.id, to: NodeName(trusted: "n1"))) {
        try await node.registry.summary(job.id)
      }
      // A giver repeats a confirmation whose response was lost.
      for _ in 0..<2 { try await receiver.confirm([id]) }
      let summary = try await node.registry.summary(job.id)
      #expect(summary.status == .created)
    }
  }
}
