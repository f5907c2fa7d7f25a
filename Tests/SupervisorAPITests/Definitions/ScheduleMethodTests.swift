import EventLoop
import JSONRPC
import Supervisor
import TestKit
import Testing

/// Jobs that run again and again, as a client makes them.
@Suite("Schedules over the API", .timeLimit(.minutes(5)))
struct ScheduleMethodTests {
  private func params(_ more: JSONObject) -> JSON {
    var object: JSONObject = ["secret": .string(Key.user)]
    for (name, value) in more.members { object[name] = value }
    return .object(object)
  }

  @Test func `a schedule fires again and again, each time once, until it is paused`() async throws {
    try await TestNode.run { node async throws in
      let job: JSON = ["runner": "r", "payload": "echo $HERO_JOB_ID", "priority": 5]
      let made = try await node.call("schedule.create", params(["name": "pulse", "every_seconds": 1, "job": job]))
      #expect(made["next"]?.arrayValue?.count == 3 && made["last"] == .null)
      #expect(made["job"]?["priority"] == 5)
      #expect(
        try await node.error("schedule.create", params(["name": "pulse", "every_seconds": 2, "job": job])).code
          == -32004)
      func ended() async throws -> [String] {
        let query: JSON = ["params": ["kinds": ["job.completed"]]]
        return try await node.call("events.list", query)["events"]?.arrayValue?.compactMap { $0["job"]?.stringValue }
          ?? []
      }
      #expect(try await eventually { try await ended().count >= 3 })
      #expect(try await node.call("schedule.pause", params(["name": "pulse"])) == .null)
      let last = try #require(try await node.call("schedule.get", ["pulse"])["last"]?["job_id"]?.stringValue)
      #expect(try await eventually { try await ended().contains(last) })
      let jobs = try await ended()
      #expect(Set(jobs).count == jobs.count && jobs == jobs.sorted())
      #expect(jobs.allSatisfy { $0.hasPrefix("pulse@20") })
      // One second after the other, none left out.
      let times = jobs.compactMap { Timestamp(rfc3339: String($0.dropFirst(6))) }.map { $0.milliseconds / 1000 }
      #expect(times == Array(times[0]..<(times[0] + Int64(times.count))))
      let now = try await node.call("schedule.trigger", params(["name": "pulse"]))
      #expect(try await node.call("job.result", [now])["success"] == .string(now.stringValue! + "\n"))
      #expect(try await node.call("schedule.list").arrayValue?.first?["paused"] == true)
      #expect(try await node.call("schedule.delete", params(["name": "pulse"])) == .null)
      #expect(try await node.call("schedule.list") == [])
    }
  }

  @Test func `what is no schedule is refused with the field`() async throws {
    try await TestNode.run { node async throws in
      let job: JSON = ["runner": "r", "payload": "true"]
      let long: JSON = ["runner": "r", "payload": .string(String(repeating: "x", count: 16_385))]
      let wrong: [(JSONObject, String)] = [
        (["job": job], "cron"), (["cron": "x", "job": job], "cron"), (["cron": "@daily"], "job"),
        (["cron": "@daily", "every_seconds": 5, "job": job], "every_seconds"),
        (["cron": "@daily", "time_zone": "Mars", "job": job], "time_zone"),
        (["cron": "@daily", "overlap": "maybe", "job": job], "overlap"), (["cron": "@daily", "job": long], "job"),
      ]
      for (fields, field) in wrong {
        var all = fields
        all["name"] = "s"
        let error = try await node.error("schedule.create", params(all))
        #expect(
          error.code == -32602 && error.data["field"]?.stringValue?.hasSuffix(field) == true, "\(fields): \(error)")
      }
      let elsewhere: JSON = ["runner": "nobody", "payload": "true"]
      _ = try await node.call("schedule.create", params(["name": "t", "cron": "@yearly", "job": job]))
      #expect(try await node.error("schedule.update", params(["name": "t", "job": elsewhere])).code == -32002)
      #expect(
        try await node.error("schedule.create", params(["name": "s", "cron": "@daily", "job": elsewhere])).code
          == -32002)
    }
  }

  @Test func `a runner is changed at run time, and paused`() async throws {
    try await TestNode.run { node async throws in
      func register(_ more: JSONObject) -> JSON {
        var object: JSONObject = ["secret": .string(Key.register), "name": "r"]
        for (name, value) in more.members { object[name] = value }
        return .object(object)
      }
      let changed = try await node.call("runner.update", register(["concurrency": 2, "retry_on": ["timeout"]]))
      #expect(changed["concurrency"] == 2 && changed["retry_on"] == ["timeout"])
      for id in ["a", "b", "c"] { try await node.start(job(id, "sleep 60")) }
      for id in ["a", "b"] { try await node.expect(id, becomes: "running") }
      #expect(try await node.status("c") == "queued")
      #expect(try await node.call("runner.pause", register([:])) == .null)
      #expect(try await node.exchange("GET", "/metrics").text.contains("\nhero_runners_paused 1\n"))
      _ = try await node.call("start_all")
      #expect(try await node.call("job.stop", node.secret(job: "a")) == .null)
      #expect(try await node.call("job.get", ["c"])["waiting"] == "runner r is paused")
      #expect(try await node.call("get_runner_status", ["r"])["paused"] == true)
      // What this call says holds, and that it is paused.
      let reset = try await node.call("runner.update", register(["reset": true, "retry_on": ["failed"]]))
      #expect(reset["concurrency"] == 1 && reset["retry_on"] == ["failed"] && reset["paused"] == true)
      // To the contract's own method it means nothing.
      #expect(
        try await node.call("register_runner", register(["queue": "q", "concurrency": 1, "reset": "x"])) == .null)
      #expect(try await node.call("runner.get", ["r"])["retry_on"] == ["failed"])
      #expect(try await node.call("runner.update", register(["retry_on": .null]))["retry_on"] != ["failed"])
      #expect(try await node.call("job.stop", node.secret(job: "b")) == .null)
      #expect(try await node.call("runner.resume", register([:])) == .null)
      try await node.expect("c", becomes: "running")
      #expect(try await node.call("job.stop", node.secret(job: "c")) == .null)
      #expect(try await node.error("runner.update", register(["colour": "red"])).code == -32602)
    }
  }

  @Test func `register_runner names the fields that it ignores`() async throws {
    try await TestNode.run { node async throws in
      let fields: JSON = [
        "secret": .string(Key.register), "name": "new", "queue": "new", "concurrency": 2, "colour": "red",
      ]
      let answer = try await node.post(#"{"jsonrpc":"2.0","id":1,"method":"register_runner","params":\#(fields.text)}"#)
      #expect(answer.headers["hero-ignored"] == "colour")
      #expect(try await node.call("runner.get", ["new"])["concurrency"] == 2)
    }
  }

  @Test func `many jobs are handed over at once, in their order, each answered for itself`() async throws {
    try await TestNode.run { node async throws in
      let all = (0..<300).map { job("j\($0)", "true") } + [job("bad", "true", runner: "nobody"), ["id": "worse"]]
      let answers = try await node.call("jobs.submit", ["secret": .string(Key.user), "jobs": .array(all)])
      #expect(answers.arrayValue?.prefix(300).enumerated().allSatisfy { $1 == ["id": .string("j\($0)")] } == true)
      #expect(answers[300]?["error"]?["code"] == -32002 && answers[301]?["error"]?["code"] == -32602)
      for number in stride(from: 49, through: 299, by: 50) { try await node.expect("j\(number)", becomes: "completed") }
      #expect(try await node.call("job.result", ["j299"])["success"] != nil)
      let started = try await node.call(
        "events.list", ["params": ["kinds": ["job.started"], "limit": 1000]])["events"]?.arrayValue
      #expect(started?.compactMap { $0["job"]?.stringValue } == (0..<300).map { "j\($0)" })
      for id in ["k1", "k2"] { try await node.create(job(id, "true")) }
      let starts = try await node.call("jobs.start", ["secret": .string(Key.user), "ids": ["k1", "k2", "none"]])
      #expect(starts[0] == ["id": "k1"] && starts[2]?["error"]?["code"] == -32002)
      #expect(try await node.call("job.result", ["k2"])["success"] != nil)
    }
  }
}
