import JSONRPC
import TestKit
import Testing

@testable import Commands

/// Commands that follow what happens, against a real node.
@Suite("Commands that follow jobs", .timeLimit(.minutes(5)))
struct LiveCommandTests {
  private static let key = "live-command-key-5c1d"

  /// Starts a node with the runner `r`, and runs commands against it.
  private func withNode(
    _ body: (_ run: @escaping @Sendable (String...) async throws -> CommandLineTool.Outcome) async throws -> Void
  ) async throws {
    let node = try CommandLineTool(["node", "--api", "127.0.0.1:0", "--name", "n1", "--config", "cluster.json"])
    node.write(#"{"auth": {"admin_secrets": ["\#(Self.key)"]}, "runners": [{"name": "r"}]}"#, to: "cluster.json")
    try node.start()
    let endpoint = "\(try await node.endpoint())"
    try await body { (words: String...) in
      let tool = try CommandLineTool(words + ["--endpoint", endpoint], environment: ["HERO_SECRET": Self.key])
      try tool.start()
      return await tool.outcome()
    }
    node.terminate()
    _ = await node.outcome()
  }

  @Test("run prints the output as it comes, and each byte once")
  func output() async throws {
    try await withNode { run in
      // The second line waits for somebody who has seen the first.
      let gate = TemporaryDirectory()
      let payload = "echo first; while [ ! -e '\(gate.path)/open' ]; do sleep 0.05; done; echo second; exit 3"
      let node = try await run("job", "submit", "-r", "r", "--id", "j", payload)
      #expect(node.output == "j\n")
      async let followed = run("job", "logs", "j", "--follow")
      async let waited = run("job", "run", "-r", "r", "--id", "other", "echo one; sleep 0.6; printf two")
      #expect(
        await eventually { (try? await run("job", "logs", "j").output) == "first\n" })
      gate.write("", to: "open")
      #expect(try await followed.output == "first\nsecond\n")
      #expect(try await waited.output == "one\ntwo")
      #expect(try await run("job", "logs", "j", "--tail", "1").output == "second\n")
      let show = try await run("job", "show", "j").output
      #expect(show.contains("failed: exit status 3"))
    }
  }

  @Test("several jobs are named at once, and what is refused for one keeps no other back")
  func several() async throws {
    try await withNode { run in
      for id in ["a", "b"] { #expect(try await run("job", "run", "-r", "r", "--id", id, "false").status == 1) }
      let retried = try await run("job", "retry", "a", "nobody", "b")
      #expect(retried.status == 4 && retried.output == "queued a\nqueued b\n")
      #expect(retried.error.contains("could not retry 1 of 3 jobs"))
      #expect(
        await eventually { (try? await run("events", "--kind", "job.failed").output.split(separator: "\n").count) == 4 }
      )
      let list = try await run("job", "list").output.split(separator: "\n")
      #expect(
        list.count == 3 && list[0].split(separator: " ") == ["JOB", "RUNNER", "STATUS", "AGE", "TOOK", "COMMAND"])
      #expect(list.allSatisfy { $0.count <= 80 })
      #expect(try await run("job", "delete", "a", "b").output == "deleted a\ndeleted b\n")
    }
  }

  @Test("a span of time takes few columns")
  func spans() {
    let spans: [(Int64, String)] = [
      (-5, "0.0s"), (340, "0.3s"), (9_990, "9.9s"), (10_000, "10s"), (119_000, "119s"), (120_000, "2m"),
      (7_199_000, "119m"), (7_200_000, "2h"), (172_799_000, "47h"), (172_800_000, "2d"),
    ]
    for (milliseconds, text) in spans { #expect(ShortTime.text(milliseconds) == text) }
  }
}
