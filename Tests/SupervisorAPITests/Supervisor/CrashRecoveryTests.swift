import Supervisor
import Testing

@testable import Hosting
@testable import JobModel
@testable import Registry
@testable import Runners

@Suite(.timeLimit(.minutes(5))) struct CrashRecoveryTests {
  @Test func `an interrupted job is requeued unless it has no attempt left or no runner`() async throws {
    try await TestNode.run { node async throws in
      let expected: [String: JobStatus] = ["again": .queued, "once": .failed, "gone": .failed]
      for name in expected.keys {
        let job = sampleJob(name, runner: name)
        _ = try await node.store.create(JobRecord(job: job, status: .queued, createdAt: .now), output: nil)
        _ = try await node.store.transition(job.id, .start(at: .now))
      }
      var once = runner("once", queue: "once")
      once.maxAttempts = 1
      let context = node.registry.context
      let local = LocalNode(context, configured: [runner("again", queue: "again"), once])
      _ = try await CrashRecovery(store: node.store, local: local, logger: context.logger).run(hostsConfigured: true)
      for (name, status) in expected {
        let record = try await node.store.record(JobID(trusted: name))
        #expect(record.status == status, "\(name)")
      }
      _ = await local.detachAll()
      await context.workspaces.close()
    }
  }
}
