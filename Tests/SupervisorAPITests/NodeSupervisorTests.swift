import Testing

@testable import Supervisor

@Suite(.timeLimit(.minutes(5))) struct NodeSupervisorTests {
  @Test func `a batch fails job by job, and a job is deleted only within the caller's scope`() async throws {
    try await TestNode.run { node async throws in
      let (supervisor, job, stray) = (node.registry.supervisor, sampleJob(), sampleJob("k", runner: "unknown"))
      let errors = try await supervisor.submit([stray, job], starts: false)
      #expect(errors == [.runnerNotFound(stray.runner), nil])
      await #expect(throws: SupervisorError.outOfScope(job.id)) {
        try await supervisor.delete(job.id, of: JobScope(runners: [stray.runner]))
      }
      try await supervisor.delete(job.id, of: .all)
      let exists = try await supervisor.has(job.id)
      #expect(!exists)
    }
  }
}
