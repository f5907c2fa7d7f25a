import Testing

@testable import Supervisor

@Suite(.timeLimit(.minutes(5))) struct LocalJobsTests {
  @Test func `a job whose runner is gone cannot start, and the error gives the reason`() async throws {
    try await withRegistry { registry, store in
      let (jobs, job) = (LocalJobs(registry.router.services, registry.ownership), sampleJob())
      _ = try await store.create(JobRecord(job: job, createdAt: .now), output: nil)
      await #expect(throws: SupervisorError.runnerNotFound(job.runner)) { try await jobs.start(job.id, of: .all) }
      await registry.context.fail(job.id, "stopped")
      await #expect(throws: SupervisorError.store(.wrongState(job.id, .failed))) {
        try await jobs.start(job.id, of: .all)
      }
      registry.context.lifecycle.enter(.stopping)
      await #expect(throws: SupervisorError.stopping) { try await jobs.start(job.id, of: .all) }
    }
  }
}
