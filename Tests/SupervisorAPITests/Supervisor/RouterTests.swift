import Supervisor
import Testing

@testable import JobModel
@testable import Jobs
@testable import Registry

@Suite(.timeLimit(.minutes(5))) struct RouterTests {
  @Test func `a call reaches the owner, and a broadcast lists the nodes that it did not reach`() async throws {
    try await TestNode.run { node async throws in
      let (router, job) = (node.registry.router, sampleJob())
      try await router.askOwner(of: job.runner) { try await $0.call(Calls.create, job) }
      let answers = await router.askAll(["n3", "n1", "n2"].map { NodeName(trusted: $0) }) {
        try await $0.call(Calls.has, job.id)
      }
      #expect(answers.values == [true])
      #expect(answers.unreachable.map(\.rawValue) == ["n2", "n3"])
    }
  }
}
