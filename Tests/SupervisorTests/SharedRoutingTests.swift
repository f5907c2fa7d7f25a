import Gossip
import Testing

@testable import Supervisor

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
}
