import Supervisor
import Testing

@testable import Hosting
@testable import JobModel
@testable import Jobs
@testable import Placement
@testable import Registry

@Suite(.timeLimit(.minutes(5))) struct NodeSupervisorTests {
  @Test func `a batch fails job by job, and a job is deleted only within the caller's scope`() async throws {
    try await TestNode.run { node async throws in
      let (supervisor, job, stray) = (node.registry.router.own, sampleJob(), sampleJob("k", runner: "unknown"))
      let errors = try await supervisor.call(Calls.submit, ([stray, job], starts: false))
      #expect(errors == [.runnerNotFound(stray.runner), nil])
      await #expect(throws: SupervisorError.outOfScope(job.id)) {
        try await supervisor.call(Calls.delete, (job.id, of: JobScope(runners: [stray.runner])))
      }
      try await supervisor.call(Calls.delete, (job.id, of: .all))
      let exists = try await supervisor.call(Calls.has, job.id)
      #expect(!exists)
    }
  }

  @Test func `summaries come in the order of their ids, whether the jobs are cached, on disk or missing`() async throws
  {
    try await TestNode.run { node async throws in
      let supervisor = node.registry.router.own
      // An imported job is not in the store's cache.
      let imported = JobRecord(job: sampleJob("on disk"), createdAt: .now)
      _ = try await node.store.insert([Newcomer(WholeJob(record: imported))])
      _ = try await supervisor.call(Calls.run, sampleJob("cached"))
      let ids = ["on disk", "missing", "cached", "on disk"].map { JobID(trusted: $0) }
      let summaries = try await supervisor.call(Calls.summaries, ids)
      #expect(summaries.map { $0?.id } == [ids[0], nil, ids[2], ids[3]])
      #expect(summaries.map { $0?.status } == [.created, nil, .completed, .created])
      let none = try await supervisor.call(Calls.summaries, [])
      #expect(none.isEmpty)
    }
  }
}
