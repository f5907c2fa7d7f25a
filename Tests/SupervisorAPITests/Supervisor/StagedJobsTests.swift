import Supervisor
import Testing

@testable import Hosting
@testable import JobModel
@testable import Registry
@testable import Runners

@Suite(.timeLimit(.minutes(5))) struct StagedJobsTests {
  @Test func `a job stays staged until a commit succeeds, and is committed once`() async throws {
    try await TestNode.run { node async throws in
      let (staged, job, id) = (StagedJobs(node.store, on: node.registry.context.loop), sampleJob(), TransferID.random())
      try await staged.add([
        IncomingJob(transfer: id, record: JobRecord(job: job, createdAt: .now), giver: NodeName(trusted: "n2"))
      ])
      let stored = try await node.store.transfers().incoming
      #expect(stored.map(\.transfer) == [id])
      await #expect(throws: SupervisorError.stopping) {
        try await staged.resolve(id) { _ throws(SupervisorError) in throw .stopping }
      }
      #expect(await staged.contains(job.id))
      try await staged.resolve(id) { _ in }
      #expect(await !staged.contains(job.id))
      try await staged.resolve(id) { _ in Issue.record("committed twice") }
    }
  }
}
