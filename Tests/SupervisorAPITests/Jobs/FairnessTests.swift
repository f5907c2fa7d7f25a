// What one client may take of a node, so that others have something of it.

import JSONRPC
import TestKit
import Testing

@testable import SupervisorAPI

@Suite("Fairness", .timeLimit(.minutes(5)))
struct FairnessTests {
  @Test("who calls too often is told when to come back; an admin is always served")
  func calls() async throws {
    var options = TestNode.Options()
    options.callsPerSecond = 1
    try await TestNode.run(options) { node async throws in
      func answers(_ key: String) async throws -> [JSON] {
        let calls = (0..<50).map {
          #"{"jsonrpc":"2.0","id":\#($0),"method":"list_runners","params":{"secret":"\#(key)"}}"#
        }
        return try await node.post("[\(calls.joined(separator: ","))]").json().arrayValue ?? []
      }
      let errors = try await answers(Key.user).compactMap { $0["error"] }
      #expect(!errors.isEmpty && errors.count < 50)
      #expect(
        errors.allSatisfy { $0["code"] == -32009 && (1...1000).contains($0["data"]?["retry_after_ms"]?.intValue ?? 0) })
      #expect(try await answers(Key.admin).allSatisfy { $0["result"] == ["r"] })
    }
  }

  @Test("a key that reads the metrics too often gets 503, not 401")
  func metrics() async throws {
    var options = TestNode.Options()
    options.callsPerSecond = 1
    try await TestNode.run(options) { node async throws in
      var status = 200
      _ = try await eventually {
        status = try await node.exchange("GET", "/metrics", headers: ["Authorization: Bearer \(Key.user)"]).status
        return status != 200
      }
      #expect(status == 503)
    }
  }

  @Test("of one caller so many jobs may wait; the same job again is none more, and others have their own number")
  func waiting() async throws {
    var options = TestNode.Options()
    options.maxWaitingPerCaller = 2
    try await TestNode.run(options) { node async throws in
      try await node.create(job("a"))
      try await node.start(job("b", "sleep 60"))
      try await node.expect("b", becomes: "running")
      try await node.create(job("c"))
      try await node.create(job("c"))
      for method in ["jobs.create", "job.run"] {
        let error = try await node.error(method, ["secret": .string(Key.user), "job": job("d")])
        #expect(error.code == -32009 && error.message.contains("max_waiting_per_caller"), "\(method)")
      }
      var other = job("d").objectValue!
      other["caller_id"] = "another"
      try await node.create(.object(other))
      _ = try await node.call("job.delete", ["secret": .string(Key.user), "job_id": "a"])
      // It may take a moment until that is noticed.
      #expect(await eventually { (try? await node.create(job("e"))) != nil })
    }
  }

  @Test func `a key that is bound to a caller cannot escape its limits by naming another`() async throws {
    var options = TestNode.Options()
    options.maxWaitingPerCaller = 1
    try await TestNode.run(options) { node async throws in
      let made = try await node.call(
        "key.create", ["secret": .string(Key.admin), "name": "shop", "scopes": ["user"], "caller_id": "caller"])
      let key = try #require(made["key"])
      #expect(try await node.call("key.list", ["secret": .string(Key.admin)])[0]?["caller_id"] == "caller")
      #expect(try await node.call("key.current", ["secret": key])["caller_id"] == "caller")
      #expect(try await node.call("jobs.create", ["secret": key, "job": job("a")]) == "a")
      #expect(try await node.error("jobs.create", ["secret": key, "job": job("b")]).code == -32009)
      let other = job("b").with("caller_id", value: "another")
      for method in ["jobs.create", "job.run"] {
        #expect(try await node.error(method, ["secret": key, "job": other]).code == -32001)
      }
      #expect(try await node.call("jobs.submit", ["secret": key, "jobs": [other]])[0]?["error"]?["code"] == -32001)
      let schedule: JSON = ["secret": key, "name": "s", "cron": "@yearly", "job": ["runner": "r", "payload": ""]]
      #expect(try await node.error("schedule.create", schedule).code == -32001)
      _ = try await node.call("schedule.create", schedule.with("secret", value: .string(Key.user)))
      for method in ["schedule.update", "schedule.trigger", "schedule.resume"] {
        #expect(try await node.error(method, ["secret": key, "name": "s"]).code == -32001)
      }
    }
  }

  @Test func `a key that is bound to a caller starts and retries only the jobs of that caller`() async throws {
    try await TestNode.run { node async throws in
      let made = try await node.call(
        "key.create", ["secret": .string(Key.admin), "name": "shop", "scopes": ["user"], "caller_id": "caller"])
      let key = try #require(made["key"])
      try await node.create(job("own", "exit 1"))
      try await node.create(job("other", "exit 1").with("caller_id", value: "another"))
      let other: JSON = ["secret": key, "job_id": "other"]
      #expect(try await node.error("job.start", other).code == -32001)
      let started = try await node.call("jobs.start", ["secret": key, "ids": ["other", "own", "none"]])
      let codes = started.arrayValue?.map { $0["error"]?["code"]?.text ?? "ok" }
      #expect(codes == ["-32001", "ok", "-32002"])
      #expect(try await node.status("other") == "created")

      _ = try await node.call("job.start", node.secret(job: "other"))
      for id in ["own", "other"] { try await node.expect(id, becomes: "failed") }
      #expect(try await node.error("job.retry", other).code == -32001)
      let refused = try await node.error("jobs.retry", ["secret": key, "filter": ["caller_id": "another"]])
      #expect(refused.code == -32001)
      let retried = try await node.call("jobs.retry", ["secret": key, "filter": [:]])
      #expect(retried["ids"] == ["own"])
      try await node.expect("own", becomes: "failed")
      _ = try await node.call("job.retry", ["secret": key, "job_id": "own"])
      try await node.expect("own", becomes: "failed")
    }
  }

  @Test(arguments: ["jobs.create", "job.run", "jobs.submit"])
  func `a caller that calls too often is refused, and others with the same key are not`(method: String) async throws {
    var options = TestNode.Options()
    options.callsPerSecondPerCaller = 1
    try await TestNode.run(options) { node async throws in
      func errors(_ caller: (Int) -> String) async throws -> [JSON] {
        let calls = (0..<50).map { number -> JSON in
          let job = job("\(caller(number))-\(number)", executor: "echo").with(
            "caller_id", value: .string(caller(number)))
          let params: JSON = method == "jobs.submit" ? ["jobs": [job]] : ["job": job]
          return [
            "jsonrpc": "2.0", "id": 1, "method": .string(method),
            "params": params.with("secret", value: .string(Key.user)),
          ]
        }
        return try #require(try await node.post(JSON.array(calls).text).json().arrayValue).compactMap { $0["error"] }
      }
      let refused = try await errors { _ in "one" }
      #expect((1..<50).contains(refused.count))
      #expect(refused.allSatisfy { $0["code"] == -32009 && $0["data"]?["retry_after_ms"] != nil })
      #expect(try await errors { "caller \($0)" } == [])
    }
  }

  @Test func `the payloads of one caller that wait may have so many bytes`() async throws {
    var options = TestNode.Options()
    options.maxWaitingBytesPerCaller = 100
    try await TestNode.run(options) { node async throws in
      try await node.create(job("a", String(repeating: "a", count: 90)))
      let error = try await node.error(
        "jobs.create", ["secret": .string(Key.user), "job": job("b", String(repeating: "b", count: 20))])
      #expect(error.code == -32009 && error.message.contains("max_waiting_bytes_per_caller"))
      try await node.create(job("c", "ccc"))
      // One that can never have room is not told to try again.
      let invalid = try await node.error(
        "jobs.create", ["secret": .string(Key.user), "job": job("d", String(repeating: "d", count: 101))])
      #expect(invalid.code == -32602 && invalid.data["field"] == "params.job.payload", "\(invalid)")
    }
  }

  @Test func `of one caller so many jobs run at a time, and those of others pass the rest`() async throws {
    var options = TestNode.Options()
    options.maxRunningPerCaller = 1
    options.runners = [runner("r", queue: "q", concurrency: 3)]
    try await TestNode.run(options) { node async throws in
      try await node.start(job("a", "sleep 60"))
      try await node.start(job("b", "sleep 60"))
      try await node.expect("a", becomes: "running")
      var other = job("c", "echo hi").objectValue!
      other["caller_id"] = "another"
      #expect(
        try await node.call("job.run", ["secret": .string(Key.user), "job": .object(other)])["success"] == "hi\n")
      let waiting = try await node.call("job.get", ["b"])
      #expect(waiting["status"] == "queued")
      #expect(waiting["waiting"]?.stringValue?.contains("jobs.max_running_per_caller") == true, "\(waiting)")
      _ = try await node.call("job.stop", ["secret": .string(Key.user), "job_id": "a"])
      try await node.expect("b", becomes: "running")
    }
  }
}
