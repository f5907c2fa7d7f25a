import JSONRPC
import Testing

@testable import SupervisorAPI

@Suite(.timeLimit(.minutes(5)))
struct BoundedWaitTests {
  @Test func `a wait that times out reports the state, and a repeated run returns the result`() async throws {
    try await TestNode.run { node async throws in
      let echo = job("j", "hello", executor: "echo")
      try await node.create(echo)
      let error = try await node.error("job.result", ["job_id": "j", "wait_seconds": 0])
      #expect(error.code == -32011)
      #expect(error.data["status"] == "created")
      for seconds: JSON in [60, 0] {
        let result = try await node.call(
          "job.run", ["secret": .string(Key.user), "job": echo, "wait_seconds": seconds])
        #expect(result == ["success": "hello"])
      }
    }
  }
}
