import JSONRPC
import Testing

@Suite("The schedule commands", .timeLimit(.minutes(5)))
struct ScheduleCommandTests {
  @Test func `an update sends the job only if a job option is given`() async throws {
    let node = try await FakeNode { _ in ["job": ["runner": "r", "payload": "true"]] }
    for (option, value) in [("--overlap", "skip"), ("--executor", "echo")] {
      let outcome = try await CommandLineTool.run("schedule", "update", "s", option, value, "--endpoint", node.endpoint)
      #expect(outcome.status == 0, "\(outcome)")
    }
    let expected: [JSON] = [
      ["name": "s", "overlap": "skip"],
      ["name": "s", "job": ["runner": "r", "payload": "true", "executor": "echo"]],
    ]
    let sent = node.calls.filter { $0.method == "schedule.update" }.map(\.params)
    #expect(sent == expected)
    await node.stop()
  }
}
