import Cluster
import Gossip
import JobFixtures
import Testing

@testable import Hosting
@testable import JobModel
@testable import Placement
@testable import Registry
@testable import Runners

@Suite(.timeLimit(.minutes(5))) struct SharedRoutingTests {
  @Test func `a job for an unreachable owner is created and queued in the store, within the caller's scope`()
    async throws
  {
    try await withRegistry { registry, store in
      let job = sampleJob()
      let entry = RegisteredRunner(name: job.runner, queue: QueueName(trusted: "q"), epoch: 1)
      registry.view.learn(RunnerClaim(entry, owner: NodeName(trusted: "m")))
      try await registry.routing.create(job)
      await #expect(throws: SupervisorError.outOfScope(job.id)) {
        try await registry.routing.start(job.id, of: JobScope(runners: [RunnerName(trusted: "other")]))
      }
      #expect(await store.status("j") == .created)
      for _ in 0..<2 { try await registry.routing.start(job.id, of: .all) }
      #expect(await store.status("j") == .queued)
    }
  }

  @Test func `a stop that the store fences is repeated`() async throws {
    try await withContext { context, store in
      let system = ClusterSystem(node: context.node.member, loop: context.loop, errors: SupervisorError.self) {
        (peer, _, _) throws(ClusterError) in throw .unreachable(peer, reason: "this node is alone")
      }
      let (registry, job) = (RunnerRegistry(context: context, system: system), sampleJob())
      let settings = RunnerSettings(name: job.runner, queue: QueueName(trusted: "q"))
      let runner = await registry.local.add(settings, isStopped: true, epoch: 1)
      registry.view.learn(RunnerClaim(await runner.registration, owner: context.node))
      try await runner.create(job)
      await store.refuse("finish j", .fenced(job.id))
      try await registry.jobs.stop(job.id)
      #expect(await store.steps == ["finish j", "finish j"])
      await registry.ownership.close()
    }
  }
}
