import JobFixtures
import TestKit
import Testing

@testable import Hosting
@testable import JobModel
@testable import Queueing
@testable import Registry
@testable import Runners

@Suite(.timeLimit(.minutes(5))) struct SharedBacklogsTests {
  @Test func `a missed job is loaded, and one that runs elsewhere holds a slot until it ends`() async throws {
    try await withRegistry { registry, store in
      let (backlogs, job, missed) = (SharedBacklogs(registry.router.core, store), sampleJob(), JobID(trusted: "k"))
      let settings = RunnerSettings(name: job.runner, queue: QueueName(trusted: "q"))
      let queue = await registry.local.add(settings, isStopped: true, epoch: 1).queue
      _ = try await store.create(JobRecord(job: job, status: .running, createdAt: .now), output: nil)
      let waiting = WaitingJob(id: missed, runner: job.runner, executor: .echo, position: 2)
      let running = RunningJob(id: job.id, runner: job.runner, start: 1, isMine: false, isLost: false)
      await store.report(.init(waiting: [waiting], running: [running]))
      await backlogs.catchUp()
      #expect(await queue.knows(missed))
      #expect(await queue.elsewhere == [job.runner: [job.id]])
      await registry.context.ends.fail(job.id, "stopped", .stopped)
      #expect(await eventually { await queue.elsewhere.isEmpty })
    }
  }

  @Test func `a queue stays unloaded until the limits of a job that runs elsewhere can be read`() async throws {
    try await withRegistry { registry, store in
      let (backlogs, job) = (SharedBacklogs(registry.router.core, store), sampleJob())
      let settings = RunnerSettings(name: job.runner, queue: QueueName(trusted: "q"))
      let queue = await registry.local.add(settings, isStopped: true, epoch: 1, isLoaded: false).queue
      _ = try await store.create(JobRecord(job: job, status: .running, createdAt: .now), output: nil)
      let running = RunningJob(id: job.id, runner: job.runner, start: 1, isMine: false, isLost: false)
      await store.report(.init(waiting: [], running: [running]))
      await store.setUnreadable(true)
      await backlogs.reload([job.runner])
      #expect(await queue.unloadedRunners == [job.runner])
      await store.setUnreadable(false)
      await backlogs.catchUp()
      #expect(await queue.unloadedRunners.isEmpty)
      await registry.context.ends.fail(job.id, "stopped", .stopped)
      #expect(await eventually { await queue.elsewhere.isEmpty })
    }
  }

  @Test func `a thousand retries at once cause few reloads, and none is forgotten`() async throws {
    try await withRegistry { registry, store in
      let backlogs = SharedBacklogs(registry.router.core, store)
      let names = ["busy", "quiet"].map { RunnerName(trusted: $0) }
      var queues: [JobQueue] = []
      for name in names {
        let settings = RunnerSettings(name: name, queue: QueueName(trusted: name.rawValue))
        queues.append(await registry.local.add(settings, isStopped: true, epoch: 1).queue)
      }
      let job = WaitingJob(id: JobID(trusted: "j"), runner: names[1], executor: .echo, position: 1)
      await store.report(.init(waiting: [job]))
      await withTaskGroup { group in
        for number in 0..<1000 { group.addTask { await backlogs.reloadPaced([names[number == 500 ? 1 : 0]]) } }
      }
      #expect(await store.shared.snapshots < 200)
      #expect(await queues[1].knows(job.id))
    }
  }

  @Test func `of a long backlog a part is loaded, and a reload that brings no news reads no page`() async throws {
    try await withRegistry { registry, store in
      let backlogs = SharedBacklogs(registry.router.core, store)
      let (long, short) = (RunnerName(trusted: "long"), RunnerName(trusted: "short"))
      var queues: [JobQueue] = []
      for name in [long, short] {
        let settings = RunnerSettings(name: name, queue: QueueName(trusted: name.rawValue))
        queues.append(await registry.local.add(settings, isStopped: true, epoch: 1, isLoaded: false).queue)
      }
      var options = JobOptions()
      options.priority = 9
      // The last job of the long backlog is urgent, and the short one is behind it.
      let waiting = (0..<5002).map { number in
        WaitingJob(
          id: JobID(trusted: "\(number)"), runner: number <= 5000 ? long : short, executor: .echo,
          position: Int64(number), timing: number == 5000 ? JobTiming(options, notBefore: nil) : nil)
      }
      await store.report(.init(waiting: waiting))
      await backlogs.reload([long, short])
      let queue = queues[0]
      #expect(await eventually { await queue.knows(JobID(trusted: "5000")) })
      #expect(await !queue.knows(JobID(trusted: "4999")))
      #expect(await queue.count == 5001)
      #expect(await queues[1].knows(JobID(trusted: "5001")))
      await backlogs.reload([long, short])
      await backlogs.catchUp()
      #expect(await store.steps == ["page"])
      // After an outage, anything may have been queued.
      await backlogs.reload(nil)
      #expect(await eventually { await store.steps == ["page", "page"] })
    }
  }
}
