import JSONRPC
import Supervisor
import TestKit
import Testing

/// Retries and stops in combination with dependencies and deadlines.
@Suite(.timeLimit(.minutes(5))) struct BulkOrderTests {
  private let all: JSON = ["secret": .string(Key.user), "filter": ["runner": "r"]]

  private func dependent(_ id: String, after other: String) -> JSON {
    job(id, executor: "echo").with("after", value: [.string(other)])
  }

  private func count(_ status: String, at node: TestNode) async throws -> Int? {
    try await node.call("jobs.query", ["status": .string(status), "limit": 1000, "fields": []])["jobs"]?.arrayValue?
      .count
  }

  @Test func `a retry by filter runs a fixed root and all its dependents, whichever is older`() async throws {
    let directory = TemporaryDirectory()
    let early = (0..<300).map { dependent("a\($0)", after: "b\($0)") }
    let late = (0..<300).map { dependent("b\($0)", after: "root") }
    let jobs = early + [job("root", "test -e \(directory.path)/fixed")] + late
    try await TestNode.run { node async throws in
      _ = try await node.call("jobs.submit", ["secret": .string(Key.user), "jobs": .array(jobs)])
      #expect(try await eventually { try await count("failed", at: node) == 601 })
      directory.write("", to: "fixed")
      #expect(try await node.call("jobs.retry", all)["refused"] == [])
      for job in jobs { _ = try await node.call("job.result", [job["id"] ?? .null]) }
      #expect(try await count("completed", at: node) == 601)
    }
  }

  @Test func `a stop by filter starts no dependent`() async throws {
    let cleanups = (0..<600).map { dependent("c\($0)", after: "root").with("on_failure", value: "run") }
    let jobs = cleanups + [dependent("root", after: "typo")]
    try await TestNode.run { node async throws in
      _ = try await node.call("jobs.submit", ["secret": .string(Key.user), "jobs": .array(jobs)])
      let reason: JSON = #"waiting for job "typo", which does not exist"#
      #expect(try await eventually { try await node.call("job.get", ["root"])["waiting"] == reason })
      #expect(try await node.call("jobs.stop", all)["refused"] == [])
      #expect(try await count("failed", at: node) == 601)
    }
  }

  @Test func `a bulk submission and its retry keep their order despite unique keys`() async throws {
    let directory = TemporaryDirectory()
    let jobs = (0..<6).map { index -> JSON in
      let plain = job("j\(index)", "printf \(index) >>\(directory.path)/order; false")
      return index.isMultiple(of: 2) ? plain.with("unique", value: ["key": .string("k\(index)")]) : plain
    }
    try await TestNode.run { node async throws in
      _ = try await node.call("jobs.submit", ["secret": .string(Key.user), "jobs": .array(jobs)])
      #expect(try await eventually { try await count("failed", at: node) == 6 })
      _ = try await node.call("jobs.retry", all)
      #expect(try await eventually { try await count("failed", at: node) == 6 })
      #expect(directory.text("order") == "012345012345")
    }
  }

  @Test func `a job whose deadline has passed cannot be retried`() async throws {
    try await TestNode.run { node async throws in
      let deadline = Timestamp(milliseconds: Timestamp.now.milliseconds + 300)
      try await node.start(dependent("j", after: "none").with("start_before", value: .string("\(deadline)")))
      try await node.expect("j", becomes: "failed")
      let error = try await node.error("job.retry", node.secret(job: "j"))
      #expect(error.code == -32003 && error.message.contains("start_before"))
      #expect(try await node.call("jobs.retry", all)["refused"]?[0]?["id"] == "j")
    }
  }
}
