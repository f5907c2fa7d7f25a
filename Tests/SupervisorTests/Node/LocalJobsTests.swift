import JobFixtures
import Testing

@testable import JobModel
@testable import Jobs
@testable import Registry
@testable import Runners

@Suite(.timeLimit(.minutes(5))) struct LocalJobsTests {
  @Test func `a job whose runner is gone cannot start, and the error gives the reason`() async throws {
    try await withRegistry { registry, store in
      let (jobs, job) = (registry.localJobs, sampleJob())
      _ = try await store.create(JobRecord(job: job, createdAt: .now), output: nil)
      await #expect(throws: SupervisorError.runnerNotFound(job.runner)) { try await jobs.start(job.id, of: .all) }
      await registry.context.ends.fail(job.id, "stopped", .stopped)
      await #expect(throws: SupervisorError.store(.wrongState(job.id, .failed))) {
        try await jobs.start(job.id, of: .all)
      }
      registry.context.lifecycle.enter(.stopping)
      await #expect(throws: SupervisorError.stopping) { try await jobs.start(job.id, of: .all) }
    }
  }

  @Test func `a long poll that finds no match reports its progress before retention can overtake it`() async throws {
    try await withRegistry { registry, store in
      let jobs = registry.localJobs
      for number in 0..<500 {
        _ = try await store.create(JobRecord(job: sampleJob("j\(number)"), createdAt: .now), output: nil)
      }
      var filter = EventFilter()
      filter.job = JobID(trusted: "other")
      // The wait is longer than the suite's time limit.
      let page = try await jobs.log(
        LogRequest(node: registry.node, place: .after(0), filter: filter, limit: 9, waitMilliseconds: 600_000))
      #expect(page.events.isEmpty && page.last == 500 && !Task.isCancelled)
    }
  }
}
