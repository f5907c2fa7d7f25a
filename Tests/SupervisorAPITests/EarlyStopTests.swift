import Cluster
import JSONRPC
import Testing

@testable import Supervisor

@Suite(.timeLimit(.minutes(5))) struct EarlyStopTests {
  @Test func `the history names who stopped a job that had no process yet`() async throws {
    try await TestNode.run { node async throws in
      try await node.create(job("j", "sleep 600"))
      let (registry, id) = (node.registry, JobID(trusted: "j"))
      // On the loop, the stop follows the start before any commit can complete.
      try await Task(executorPreference: registry.context.loop) {
        try await registry.start(id)
        try await ClusterSystem.$origin.withValue("operator") { try await registry.stop(id) }
      }.value
      let history = try await node.call("job.history", ["j"]).arrayValue ?? []
      #expect(history.map { $0["event"] } == ["job.created", "job.queued", "job.started", "job.failed"])
      #expect(history.last?["by"] == "operator")
    }
  }
}
