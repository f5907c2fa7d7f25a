import Supervisor
import Testing

@testable import JobModel
@testable import Jobs
@testable import Placement
@testable import Registry

@Suite(.timeLimit(.minutes(5))) struct UniqueKeyTests {
  @Test func `a key blocks other jobs of the same runner only`() async throws {
    try await TestNode.run { node async throws in
      var options = JobOptions()
      options.unique = UniqueKey(key: "a key")
      let holder = sampleJob(options: options)
      try await node.registry.router.own.call(Calls.create, holder)
      await #expect(throws: SupervisorError.duplicate(of: holder.id)) {
        try await node.store.refuseDuplicate(sampleJob("k", options: options))
      }
      try await node.store.refuseDuplicate(holder)
      try await node.store.refuseDuplicate(sampleJob("k", runner: "other", options: options))
    }
  }
}
