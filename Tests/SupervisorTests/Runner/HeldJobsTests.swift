import JobFixtures
import Testing

@testable import JobModel
@testable import Queueing
@testable import Runners

@Suite(.timeLimit(.minutes(5))) struct HeldJobsTests {
  @Test func `a replaced runner cannot end the hold of its successor`() async throws {
    try await withContext { context, _ in
      let (job, queue) = (sampleJob(), context.local.makeQueue(QueueName(trusted: "q")))
      let settings = RunnerSettings(name: job.runner, queue: queue.name)
      let runners = (0..<2).map { _ in context.local.makeRunner(settings, queue: queue, isStopped: false) }
      for runner in runners { await context.held.add(job.id, of: job.runner, runner) }
      await context.held.remove(job.id, runners[0])
      #expect(await context.held.jobs(of: job.runner) == [job.id])
      await context.held.remove(job.id, runners[1])
      #expect(await context.held.jobs(of: job.runner) == [])
    }
  }
}
