import TestKit
import Testing

@testable import Supervisor

@Suite(.timeLimit(.minutes(5))) struct SharedBacklogsTests {
  @Test func `a missed job is loaded, and one that runs elsewhere holds a slot until it ends`() async throws {
    try await withRegistry { registry, store in
      let (backlogs, job, missed) = (SharedBacklogs(registry.router.services, store), sampleJob(), JobID(trusted: "k"))
      let settings = RunnerSettings(name: job.runner, queue: QueueName(trusted: "q"))
      let queue = await registry.local.add(settings, isStopped: true, epoch: 1).queue
      _ = try await store.create(JobRecord(job: job, status: .running, createdAt: .now), output: nil)
      let waiting = WaitingJob(id: missed, runner: job.runner, executor: .echo, position: 2)
      let running = RunningJob(id: job.id, runner: job.runner, start: 1, isMine: false, isLost: false)
      await store.report(.init(waiting: [waiting], running: [running]))
      await backlogs.catchUp()
      #expect(await queue.knows(missed))
      #expect(await queue.elsewhere == [job.runner: [job.id]])
      await registry.context.fail(job.id, "stopped")
      #expect(await eventually { await queue.elsewhere.isEmpty })
    }
  }
}
