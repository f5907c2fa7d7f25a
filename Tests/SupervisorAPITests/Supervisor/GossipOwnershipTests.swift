import Gossip
import Supervisor
import TestKit
import Testing

@testable import Hosting
@testable import JobModel
@testable import Placement
@testable import Registry
@testable import Runners
@testable import SQLiteJobStore

@Suite(.timeLimit(.minutes(5))) struct GossipOwnershipTests {
  @Test func `a released runner returns only with a newer epoch, which ends its transfer`() async throws {
    try await TestNode.run { node async throws in
      await node.registry.placement.stop()
      let (ownership, job, peer) = (node.registry.ownership, sampleJob(), NodeName(trusted: "n2"))
      try await node.registry.submissions.create(job)
      await ownership.release(job.runner, to: peer, epoch: 2)
      for (epoch, returns) in [(UInt64(1), false), (3, true)] {
        let entry = RegisteredRunner(name: job.runner, queue: QueueName(trusted: "q"), epoch: epoch)
        _ = try await ownership.acquire([entry], from: nil)
        #expect(await node.registry.local.runners[job.runner]?.epoch == (returns ? epoch : nil))
        #expect(await ownership.newOwner(of: job.runner) == (returns ? nil : peer))
      }
    }
  }

  @Test func `the removal of a released runner fails its created jobs too`() async throws {
    try await TestNode.run { node async throws in
      await node.registry.placement.stop()
      let (ownership, job) = (node.registry.ownership, sampleJob())
      try await node.registry.submissions.create(job)
      await ownership.release(job.runner, to: NodeName(trusted: "n2"), epoch: 2)
      try await ownership.abandon(job.runner)
      #expect(try await node.store.record(job.id).result == .error("its runner r was removed"))
    }
  }

  @Test func `a cleanup that cannot read the store is repeated without any event`() async throws {
    try await TestNode.run { node async throws in
      let (job, peer) = (sampleJob(), NodeName(trusted: "n2"))
      try await node.registry.submissions.create(job)
      let entry = RegisteredRunner(name: job.runner, queue: QueueName(trusted: "q"), epoch: 2)
      node.registry.view.learn(RunnerClaim(entry, owner: peer))
      await node.registry.ownership.release(job.runner, to: peer, epoch: 2)
      try node.store.connections.pool.write { try $0.execute("ALTER TABLE jobs RENAME TO hidden") }
      var tombstone = RunnerClaim(entry, owner: peer)
      (tombstone.state, tombstone.epoch) = (.removed, 3)
      node.registry.view.learn(tombstone)
      await Task(executorPreference: node.loop) {
        await #expect(throws: SupervisorError.self) { try await node.registry.ownership.abandon(job.runner) }
        #expect(node.registry.ownership.hasPendingFailovers)
      }.value
      try node.store.connections.pool.write { try $0.execute("ALTER TABLE hidden RENAME TO jobs") }
      let hasFailed = await eventually {
        (try? await node.store.record(job.id).result) == .error("its runner r was removed")
      }
      #expect(hasFailed)
    }
  }

  @Test func `the removal of a released runner takes only its own jobs out of the former queue`() async throws {
    try await withSharedQueue { node, own, other in
      let (job, kept, peer) = (sampleJob(), sampleJob("kept", runner: "other"), NodeName(trusted: "n2"))
      try await own.submit(job)
      try await other.submit(kept)
      await node.registry.ownership.release(own.name, to: peer, epoch: 2)
      #expect(await other.queue.knows(job.id))
      var tombstone = RunnerClaim(RegisteredRunner(name: own.name, queue: own.queue.name, epoch: 3), owner: peer)
      tombstone.state = .removed
      node.registry.view.learn(tombstone)
      await node.registry.hosting.yield(tombstone)
      #expect(await other.queue.knows(job.id) == false)
      #expect(await other.queue.knows(kept.id))
      #expect(try await node.store.record(job.id).result == .error("its runner r was removed"))
    }
  }

  @Test func `a transfer offers a job that another runner of the queue executed and queued again`() async throws {
    try await withSharedQueue { node, own, other in
      let (job, peer) = (sampleJob(), NodeName(trusted: "n2"))
      let ownership = try #require(node.registry.ownership as? GossipOwnership)
      let work = try await lease(job, of: own, from: other)
      for name in [own.name, other.name] { await ownership.release(name, to: peer, epoch: 2) }
      await ownership.waitForTransfers(of: [own.name, other.name])
      #expect(await ownership.newOwner(of: own.name) == peer)
      await close(work, at: other, by: .released)
      let request = TransferRequest(runner: own.name, epoch: 2, receiver: peer)
      let release = try await ownership.giver.release(request).waiting
      #expect(release.offers.map(\.record.job.id) == [job.id])
    }
  }

  @Test func `a transfer ends once a runner that stays has finished the last job`() async throws {
    try await withSharedQueue { node, own, other in
      let (ownership, job, peer) = (node.registry.ownership, sampleJob(), NodeName(trusted: "n2"))
      let work = try await lease(job, of: own, from: other)
      await ownership.release(own.name, to: peer, epoch: 2)
      await ownership.waitForTransfers(of: [own.name])
      #expect(await ownership.newOwner(of: own.name) == peer)
      await close(work, at: other, by: .finished(WorkOutcome(.success("done"))))
      let hasEnded = await eventually { await ownership.newOwner(of: own.name) == nil }
      #expect(hasEnded)
    }
  }

  @Test func `a runner that has returned finds a job that another released runner queues again`() async throws {
    try await withSharedQueue { node, own, other in
      let (ownership, job, peer) = (node.registry.ownership, sampleJob(), NodeName(trusted: "n2"))
      // While the earlier instance is busy, the returned runner has no other reason to read its backlog again.
      _ = try await lease(sampleJob("busy"), of: own, from: own)
      let work = try await lease(job, of: own, from: other)
      for name in [own.name, other.name] { await ownership.release(name, to: peer, epoch: 2) }
      _ = try await ownership.acquire([RegisteredRunner(name: own.name, queue: own.queue.name, epoch: 3)], from: nil)
      let queue = try await node.registry.local.runner(own.name).queue
      let isLoaded = await eventually { await queue.unloadedRunners.isEmpty }
      await close(work, at: other, by: .released)
      let isFound = await eventually { await queue.knows(job.id) }
      #expect(isLoaded && isFound)
    }
  }

  /// Runs a scenario with the runners `r` and `other` of one queue, which leave all jobs to remote workers.
  private func withSharedQueue(_ scenario: (TestNode, Runner, Runner) async throws -> Void) async throws {
    var options = TestNode.Options()
    options.runners = [runner("r", queue: "q"), runner("other", queue: "q")]
    for index in options.runners.indices {
      options.runners[index].workers = .remote
      // Longer than a test waits, since the expiry of a lease would also bring about what these tests wait for.
      options.runners[index].leaseSeconds = 600
    }
    try await TestNode.run(options) { node async throws in
      await node.registry.placement.stop()
      let own = try await node.registry.local.runner(RunnerName(trusted: "r"))
      let other = try await node.registry.local.runner(RunnerName(trusted: "other"))
      try await scenario(node, own, other)
    }
  }

  /// Submits a job to `own`, and lets a worker lease it from `holder`.
  private func lease(_ job: Job, of own: Runner, from holder: Runner) async throws -> WorkLease {
    try await own.submit(job)
    var request = WorkRequest(runner: holder.name, worker: WorkerName(trusted: "w"))
    request.waitMilliseconds = 60_000
    let leased = try await holder.fetch(request)
    return try #require(leased.first).lease
  }
}

/// Ends a lease, and waits until its runner is done with it.
private func close(_ lease: WorkLease, at runner: Runner, by end: AttemptEnd) async {
  guard let work = await runner.running[lease.job]?.lease, await work.close(lease, with: AttemptReport(end)) else {
    return
  }
  await work.waitUntilSettled()
}
