import Glibc
import JSONRPC
import TestKit
import Testing

@testable import Supervisor

/// Attempts of a valid key to get more than it was given.
@Suite("A key that is abused", .timeLimit(.minutes(5)))
struct KeyAbuseTests {
  /// Creates the key "k" for jobs and settings of the runner `r`.
  private func limitedKey(_ node: TestNode) async throws -> JSON {
    let fields: JSON = ["secret": .string(Key.admin), "name": "k", "scopes": ["user", "register"], "runners": ["r"]]
    return try #require(try await node.call("key.create", fields)["key"])
  }

  @Test(arguments: ["runner.update", "register_runner"], [true, false])
  func `gets no executor that the configuration withholds`(method: String, byList: Bool) async throws {
    var options = TestNode.Options()
    if byList {
      options.runners[0].executors = [.echo]
    } else {
      guard geteuid() == 0 else { try Test.cancel("only root runs jobs as another user") }
      options.executors = [
        ExecutorConfiguration(name: ExecutorName(trusted: "box"), command: ["/bin/sh"], payload: .stdin, user: "nobody")
      ]
    }
    try await TestNode.run(options) { node async throws in
      let fields: JSON = ["secret": .string(Key.register), "name": "r", "executors": ["shell", "echo"]]
      _ = try await node.call(method, method == "runner.update" ? fields : fields.with("queue", value: "q"))
      #expect(try await node.call("runner.get", ["r"])["executors"] == ["echo"])
      #expect(
        try await node.error("job.run", ["secret": try await limitedKey(node), "job": job("j", "id -u")]).code == -32602
      )
    }
  }
}
