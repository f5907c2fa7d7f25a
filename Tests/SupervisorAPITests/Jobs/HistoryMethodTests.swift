import JSONRPC
import Testing

@testable import SupervisorAPI

@Suite("node.history")
struct HistoryMethodTests {
  @Test("tells how many jobs ended and failed, and how long they waited and ran")
  func counts() async throws {
    try await TestNode.run { node async throws in
      let quiet = try await node.call("node.history")
      #expect(quiet["completed"] == [0] && quiet["failed"] == [0], "\(quiet.text)")
      #expect(quiet["wait_seconds"] == [.null] && quiet["run_seconds"] == [.null])
      for number in 0..<2 { _ = try await node.run(job("c\(number)", "sleep 0.1")) }
      _ = try await node.run(job("f", "false"))
      for params: JSON in [[], ["n1"]] {
        let history = try await node.call("node.history", params)
        // The minute may have changed between two jobs.
        func sum(_ name: String) -> Double {
          (history[name]?.arrayValue ?? []).reduce(0) { $0 + ($1.doubleValue ?? 0) }
        }
        #expect(sum("completed") == 2 && sum("failed") == 1, "\(history.text)")
        #expect(sum("run_seconds") > 0.05 && sum("wait_seconds") >= 0, "\(history.text)")
      }
      #expect(try await node.error("node.history", ["n9"]).code == -32002)
    }
  }
}
