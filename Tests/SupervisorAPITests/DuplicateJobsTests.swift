import Gossip
import Synchronization
import TestKit
import Testing

@testable import Cluster
@testable import JobModel
@testable import Supervisor

@Suite(.timeLimit(.minutes(5))) struct DuplicateJobsTests {
  @Test func `a job created during a peer's absence is deleted if that peer has started it`() async throws {
    let job = sampleJob()
    let summary = JobSummary(JobRecord(job: job, status: .running, createdAt: .now))
    // The peer is asked for the job's summary, then whether its job is identical.
    let responses = Mutex([summary.wireBytes, true.wireBytes][...])
    var options = TestNode.Options()
    options.peers = { _ in [ClusterSystem.Outcome.value.rawValue] + (responses.withLock { $0.popFirst() } ?? []) }
    try await TestNode.run(options) { node async throws in
      let duplicates = DuplicateJobs(node.registry.router.services, node.store)
      await duplicates.memberChanged(sampleMember("n2", .failed))
      let later = Timestamp(milliseconds: Timestamp.now.milliseconds + 1)
      _ = try await node.store.create(JobRecord(job: job, createdAt: later), output: nil)
      node.registry.view.learn(sampleMember("n2", .alive))
      await duplicates.memberChanged(sampleMember("n2", .alive))
      let isDeleted = await eventually { (try? await node.store.record(job.id)) == nil }
      #expect(isDeleted)
    }
  }
}
