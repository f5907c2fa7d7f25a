import EventLoop
import Gossip
import JobFixtures
import Testing

@testable import Hosting
@testable import JobModel
@testable import Placement
@testable import Registry
@testable import Runners

@Suite(.timeLimit(.minutes(5))) struct LeasedOwnershipTests {
  @Test func `a runner is yielded to a leaseholder, and adopted once that lease has ended`() async throws {
    try await withRegistry { registry, store in
      let (name, queue, peer) = (RunnerName(trusted: "r"), QueueName(trusted: "q"), NodeName(trusted: "m"))
      await registry.local.add(RunnerSettings(name: name, queue: queue), isStopped: false, epoch: 2)
      var entry = RegisteredRunner(name: name, queue: queue, epoch: 3)
      await store.report(.init(runners: [OwnedRunner(runner: entry, owner: peer, isAlive: true, isMine: false)]))
      #expect(await registry.ownership.failovers().isEmpty)
      #expect(await registry.local.runners.isEmpty)
      await store.report(.init(runners: [OwnedRunner(runner: entry, owner: peer, isAlive: false, isMine: false)]))
      entry.epoch = 4
      #expect(await registry.ownership.failovers() == [.host([entry], .vacant(adopted: 1))])
      registry.context.lifecycle.suspend("this node has lost its own lease")
      #expect(await registry.ownership.failovers().isEmpty)
    }
  }

  @Test func `a lost lease frees the runners and their queues`() async throws {
    try await withRegistry { registry, _ in
      let settings = RunnerSettings(name: RunnerName(trusted: "r"), queue: QueueName(trusted: "q"))
      weak let queue = await registry.local.add(settings, isStopped: false, epoch: 1).queue
      #expect(queue != nil)
      try await #require(registry.ownership as? LeasedOwnership).stopAtOnce("no lease")
      for _ in 0..<100 where queue != nil { await registry.context.loop.yieldToIO() }
      #expect(queue == nil)
    }
  }

  // MARK: Removal at a former owner

  /// Tells the node that a peer has removed runner `r`, and returns when the node has cleaned up.
  private func learnRemoval(at registry: RunnerRegistry) async {
    let entry = RegisteredRunner(name: RunnerName(trusted: "r"), queue: QueueName(trusted: "q"), epoch: 3)
    var tombstone = RunnerClaim(entry, owner: NodeName(trusted: "m"))
    tombstone.state = .removed
    registry.view.learn(tombstone)
    await registry.hosting.yield(tombstone)
  }

  /// Leases job `j` of runner `r` to a worker of runner `name`, and then releases their queue to a peer.
  private func leaseAndRelease(by name: String, at registry: RunnerRegistry) async throws -> (LeasedWork, WorkLease) {
    let (job, holderName) = (sampleJob(), RunnerName(trusted: name))
    let names: Set<RunnerName> = [job.runner, holderName]
    for name in names {
      var settings = RunnerSettings(name: name, queue: QueueName(trusted: "q"))
      settings.workers = .remote
      await registry.local.add(settings, isStopped: false, epoch: 1)
    }
    try await registry.local.runner(job.runner).submit(job)
    let holder = try await registry.local.runner(holderName)
    let leased = try await holder.fetch(WorkRequest(runner: holderName, worker: WorkerName(trusted: "w")))
    let work = await holder.running[job.id]?.lease
    for name in names { await registry.ownership.release(name, to: NodeName(trusted: "m"), epoch: 2) }
    return (try #require(work), try #require(leased.first).lease)
  }

  @Test func `a removal fails a job whose former owner is just queueing it again`() async throws {
    try await withRegistry { registry, store in
      let loop = registry.context.loop
      let (work, lease) = try await leaseAndRelease(by: "r", at: registry)
      await store.pause("put back j")
      let closing = Task(executorPreference: loop) { await work.release(lease) }
      await store.waitForStep("put back j")
      let removal = Task(executorPreference: loop) { await learnRemoval(at: registry) }
      await loop.yieldToIO()
      await store.pause(nil)
      #expect(await closing.value)
      await removal.value
      #expect(try await store.record(lease.job).result == .error("its runner r was removed"))
    }
  }

  @Test func `a removal stops a job that another runner of the queue executes at the former owner`() async throws {
    try await withRegistry { registry, store in
      let (work, lease) = try await leaseAndRelease(by: "other", at: registry)
      await learnRemoval(at: registry)
      #expect(await work.release(lease))
      #expect(try await store.record(lease.job).result == .error("its runner r was removed"))
    }
  }

  @Test func `a job that was queued again behind a removal fails, but only if its runner is removed`() async throws {
    try await withRegistry { registry, store in
      let job = sampleJob()
      await registry.local.add(
        RunnerSettings(name: job.runner, queue: QueueName(trusted: "q")), isStopped: false, epoch: 1)
      await registry.ownership.release(job.runner, to: NodeName(trusted: "m"), epoch: 2)
      _ = try await store.create(JobRecord(job: job, status: .queued, createdAt: .now), output: nil)
      try await registry.ownership.abandon(job.runner)
      #expect(await store.status("j") == .queued)
      await learnRemoval(at: registry)
      #expect(try await store.record(job.id).result == .error("its runner r was removed"))
    }
  }

  @Test func `a cleanup that cannot read the store is repeated until it has succeeded`() async throws {
    try await withRegistry { registry, store in
      let (work, lease) = try await leaseAndRelease(by: "r", at: registry)
      #expect(await work.release(lease))
      await store.setUnreadable(true)
      await learnRemoval(at: registry)
      await store.setUnreadable(false)
      #expect(await store.status("j") == .queued)
      #expect(await registry.ownership.failovers() == [.end(RunnerName(trusted: "r"))])
      await registry.hosting.end(RunnerName(trusted: "r"))
      #expect(await store.status("j") == .failed)
      #expect(await registry.ownership.failovers().isEmpty)
    }
  }

  @Test func `a cleanup that cannot write to the store is repeated until it has succeeded`() async throws {
    try await withRegistry { registry, store in
      let (work, lease) = try await leaseAndRelease(by: "r", at: registry)
      #expect(await work.release(lease))
      await store.refuse("finish j", .unavailable("the database refused it"))
      await learnRemoval(at: registry)
      #expect(await store.status("j") == .queued)
      #expect(await registry.ownership.failovers() == [.end(RunnerName(trusted: "r"))])
      await registry.hosting.end(RunnerName(trusted: "r"))
      #expect(await store.status("j") == .failed)
      #expect(await registry.ownership.failovers().isEmpty)
    }
  }
}
