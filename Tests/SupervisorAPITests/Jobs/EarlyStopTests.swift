import Cluster
import JSONRPC
import Supervisor
import TestKit
import Testing

@testable import JobModel
@testable import Registry
@testable import Runners

@Suite(.timeLimit(.minutes(5))) struct EarlyStopTests {
  @Test func `the history names who stopped a job that had no process yet`() async throws {
    try await TestNode.run { node async throws in
      try await node.create(job("j", "sleep 600"))
      let (registry, id) = (node.registry, JobID(trusted: "j"))
      // On the loop, the stop follows the start before any commit can complete.
      try await Task(executorPreference: registry.context.loop) {
        try await registry.jobs.start(id)
        try await ClusterSystem.$origin.withValue("operator") { try await registry.jobs.stop(id) }
      }.value
      let history = try await node.call("job.history", ["j"]).arrayValue ?? []
      #expect(history.map { $0["event"] } == ["job.created", "job.queued", "job.started", "job.failed"])
      #expect(history.last?["by"] == "operator")
    }
  }

  @Test func `a job whose start the store refuses leaves no workspace`() async throws {
    try await TestNode.run { node async throws in
      _ = try await node.call("stop_runner", ["r"])
      try await node.start(job("ended"))
      // The queue is not told, so it still hands the job to the runner.
      _ = try await node.store.transition(JobID(trusted: "ended"), .finish(.failed, .error("no"), nil, at: .now))
      _ = try await node.call("start_runner", ["r"])
      // The runner has one slot, so it is done with the first job before this one starts.
      #expect(try await node.run(job("next", "true")) == ["success": ""])
      #expect(await eventually { node.registry.context.workspaces.directory.names().isEmpty })
    }
  }
}
