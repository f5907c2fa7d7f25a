import EventLoop
import Glibc
import JSONRPC
import Supervisor
import TestKit
import Testing

@testable import Execution
@testable import JobModel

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

  @Test func `gets nothing by calls that were waiting when it was revoked`() async throws {
    var options = TestNode.Options()
    options.runners[0].workers = .remote
    try await TestNode.run(options) { node async throws in
      let key = try await limitedKey(node)
      try await node.create(job("j"))
      let cursor = try #require(try await node.call("events.list")["cursor"])
      let waits: [(JSON, JSON)] = [
        ("work.fetch", ["runner": "r", "worker": "w"]), ("events.list", ["after": cursor]),
        ("job.logs", ["job_id": "j"]), ("job.result", ["job_id": "j"]),
      ]
      // The calls of a batch begin in order: all wait when the last one does.
      let batch = JSON.array(
        waits.map {
          [
            "jsonrpc": "2.0", "id": 1, "method": $0,
            "params": $1.with("secret", value: key).with("wait_seconds", value: 60),
          ]
        })
      async let answers = node.post(batch.text)
      #expect(await eventually { await node.waiters("j") == 1 })
      _ = try await node.call("key.revoke", ["secret": .string(Key.admin), "name": "k"])
      _ = try await node.call("job.start", node.secret(job: "j"))
      let work = try await node.call(
        "work.fetch", ["secret": .string(Key.user), "runner": "r", "worker": "w", "wait_seconds": 25])
      #expect(work[0]?["attempt"] == 1)
      let lease = try #require(work[0]?["lease"])
      _ = try await node.call("work.finish", ["secret": .string(Key.user), "lease": lease, "success": "private"])
      #expect(try await answers.json().arrayValue?.map { $0["error"]?["code"] } == [-32001, -32001, -32001, -32001])
    }
  }

  @Test func `cannot take the ids of another runner's schedule`() async throws {
    try await TestNode.run { node async throws in
      try await node.register("other", queue: "other")
      let schedule: JSON = [
        "secret": .string(Key.user), "name": "s", "cron": "@yearly", "job": ["runner": "other", "payload": ""],
      ]
      _ = try await node.call("schedule.create", schedule)
      let (key, squatter) = (try await limitedKey(node), job("s@2090-01-01T00:00:00Z"))
      for method in ["jobs.create", "job.run"] {
        #expect(try await node.error(method, ["secret": key, "job": squatter]).code == -32004)
      }
      #expect(try await node.call("jobs.submit", ["secret": key, "jobs": [squatter]])[0]?["error"]?["code"] == -32004)
      #expect(try await node.call("jobs.create", ["secret": key, "job": job("own@2090")]) == "own@2090")
    }
  }

  @Test func `finds no schedule, job or setting of another runner by any method`() async throws {
    try await TestNode.run { node async throws in
      try await node.register("other", queue: "other")
      let schedule: JSON = [
        "secret": .string(Key.user), "name": "s", "cron": "@yearly", "job": ["runner": "other", "payload": ""],
      ]
      _ = try await node.call("schedule.create", schedule)
      _ = try await node.run(job("j", "exit 1", runner: "other"))
      let key = try await limitedKey(node)
      let refusals: [(group: String, methods: [String], params: JSON, code: Int)] = [
        ("schedule", ["get", "update", "pause", "resume", "trigger", "delete"], ["name": "s"], -32002),
        ("schedule", ["create"], schedule, -32001), ("job", ["get", "history", "retry"], ["job_id": "j"], -32002),
        ("runner", ["get", "update", "pause", "resume"], ["name": "other"], -32001),
        ("work", ["fetch"], ["runner": "other", "worker": "w"], -32001),
      ]
      for (group, methods, params, code) in refusals {
        for method in methods {
          #expect(
            try await node.error("\(group).\(method)", params.with("secret", value: key)).code == code,
            "\(group).\(method)")
        }
      }
      for method in ["jobs.retry", "jobs.delete"] {
        #expect(try await node.call(method, ["secret": key, "filter": ["status": "failed"]])["ids"] == [])
      }
      #expect(try await node.call("jobs.start", ["secret": key, "ids": ["j"]])[0]?["error"]?["code"] == -32002)
      #expect(try await node.call("schedule.list", ["secret": key]) == [])
      #expect(try await node.call("events.list", ["secret": key])["events"] == [])
    }
  }

  @Test func `takes little memory by naming jobs that do not exist`() async throws {
    try await NodeProcess.run { node async throws in
      func peakKiB() throws -> Int {
        let line = try #require(KernelFiles.lines("/proc/\(node.pid)/status").first { $0.hasPrefix("VmHWM:") })
        return try #require(Int(line.filter(\.isNumber)))
      }
      let before = try peakKiB()
      let jobs = (0..<20).map { number in
        job("j\(number)").with("after", value: .array((0..<1000).map { .string("\(number)-\($0)") }))
      }
      _ = try await node.client.call("jobs.submit", ["jobs": .array(jobs)], timeout: .seconds(120))
      // The last id counts as soon as its job exists.
      _ = try await node.run(job("19-999", "exit 1"))
      #expect(try await node.client.call("job.result", ["j19"])["error"] != nil)
      #expect(try peakKiB() - before < 80 << 10)
    }
  }
}
