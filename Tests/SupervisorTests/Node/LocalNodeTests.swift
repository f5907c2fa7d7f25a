import EventLoop
import JobFixtures
import Testing

@testable import JobModel
@testable import Placement
@testable import Queueing
@testable import Runners

@Suite(.timeLimit(.minutes(5))) struct LocalNodeTests {
  @Test func `runners share a queue, which goes with the last of them`() async throws {
    try await withContext { context, _ in
      let local = LocalNode(context, configured: [])
      let names = ["a", "b"].map { RunnerName(trusted: $0) }
      for name in names {
        await local.add(RunnerSettings(name: name, queue: QueueName(trusted: "q")), isStopped: false, epoch: 4)
      }
      #expect(await local.placementState.hosted == [names[0]: 4, names[1]: 4])
      for (name, queues) in zip(names, [1, 0]) {
        #expect(await local.detach(name, for: NodeName(trusted: "m"), epoch: 5)?.name == name)
        #expect(await local.queues.count == queues)
      }
      await #expect(throws: SupervisorError.runnerNotFound(names[0])) { try await local.runner(names[0]) }
      // Without a lease the runner may well exist, so the client is to try again.
      context.lifecycle.suspend("no lease")
      await #expect(throws: SupervisorError.store(.unavailable("no lease"))) { try await local.runner(names[0]) }
    }
  }

  @Test func `the removal of a runner fails a job that is queued again meanwhile`() async throws {
    try await withContext { context, store in
      let (local, a, b) = (LocalNode(context, configured: []), sampleJob("a"), sampleJob("b"))
      await local.add(RunnerSettings(name: a.runner, queue: QueueName(trusted: "q")), isStopped: true, epoch: 1)
      _ = try await store.create(JobRecord(job: a, status: .running, attempt: 1, createdAt: .now), output: nil)
      _ = try await store.create(JobRecord(job: b, status: .queued, createdAt: .now), output: nil)
      await store.pause("finish b")
      let removal = Task(executorPreference: context.loop) { try await local.forget(a.runner) }
      await store.waitForStep("finish b")
      _ = try await store.transition(a.id, .requeue(at: .now))
      await store.pause(nil)
      try await removal.value
      #expect(await [store.status("a"), store.status("b")] == [.failed, .failed])
    }
  }

  @Test func `the removal of a runner repeats what the store has refused`() async throws {
    try await withContext { context, store in
      let (local, a) = (LocalNode(context, configured: []), sampleJob("a"))
      await local.add(RunnerSettings(name: a.runner, queue: QueueName(trusted: "q")), isStopped: true, epoch: 1)
      _ = try await store.create(JobRecord(job: a, status: .created, createdAt: .now), output: nil)
      await store.refuse("query", .unavailable("the disk is gone"))
      await store.refuse("finish a", .unavailable("the disk is gone"))
      try await local.forget(a.runner)
      #expect(try await store.record(a.id).result == .error("its runner r was removed"))
    }
  }

  @Test func `no other runner of the queue restarts a job of a runner that is being removed`() async throws {
    try await withContext { context, store in
      let (local, a, queue) = (LocalNode(context, configured: []), sampleJob("a"), QueueName(trusted: "q"))
      let runner = await local.add(RunnerSettings(name: a.runner, queue: queue), isStopped: true, epoch: 1)
      var settings = RunnerSettings(name: RunnerName(trusted: "other"), queue: queue)
      settings.workers = .remote
      let other = await local.add(settings, isStopped: false, epoch: 1)
      try await runner.submit(a)
      try await runner.create(sampleJob("b"))
      let request = WorkRequest(runner: other.name, worker: WorkerName(trusted: "w"))
      let leased = try await other.fetch(request)
      let lease = try #require(leased.first).lease
      await store.pause("finish b")
      let removal = Task(executorPreference: context.loop) { try await local.forget(a.runner) }
      await store.waitForStep("finish b")
      _ = await other.running[a.id]?.lease?.release(lease)
      #expect(await store.status("a") == .queued)
      // A job that could start again could be queued whenever the running jobs are listed, and vice versa.
      #expect(await other.queue.count == 0)
      await other.queue.close()
      await store.pause(nil)
      try await removal.value
      #expect(await store.status("a") == .failed)
    }
  }

  @Test func `a node that moves its runners away starts none of their jobs`() async throws {
    try await withContext { context, store in
      let (local, job) = (LocalNode(context, configured: []), sampleJob("a"))
      var settings = RunnerSettings(name: job.runner, queue: QueueName(trusted: "q"))
      settings.workers = .remote
      let runner = await local.add(settings, isStopped: false, epoch: 1)
      await local.leave()
      try await runner.submit(job)
      let leased = try await runner.fetch(WorkRequest(runner: runner.name, worker: WorkerName(trusted: "w")))
      #expect(leased.isEmpty)
      #expect(await store.status("a") == .queued)
      await local.shutDown(within: .zero)
    }
  }

  @Test func `a runner that is acquired after the shutdown starts no job and resumes no lease`() async throws {
    try await withContext { context, _ in
      let (local, job) = (LocalNode(context, configured: []), sampleJob())
      await local.shutDown(within: .zero)
      let settings = RunnerSettings(name: job.runner, queue: QueueName(trusted: "q"))
      let runner = await local.add(settings, isStopped: false, epoch: 1)
      #expect(await !runner.queue.isFree(for: job.runner))
      let lease = JobLease(seconds: 3600, worker: WorkerName(trusted: "w"))
      let record = JobRecord(job: job, status: .running, attempt: 1, createdAt: .now, lease: lease)
      await runner.resume(Backlog.Ticket(started: record), record)
      #expect(await runner.running.isEmpty)
    }
  }
}
