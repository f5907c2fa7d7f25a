import EventLoop
import Foundation
import JSONRPC
import Supervisor
import TestKit
import Testing

@testable import JobModel
@testable import Registry
@testable import Runners

/// The optional fields of a job, as a client uses them.
@Suite("Retries, times and priorities of jobs", .timeLimit(.minutes(5)))
struct JobOptionMethodTests {
  private func with(_ job: JSON, _ more: JSONObject) -> JSON {
    guard case .object(var object) = job else { return job }
    for (name, value) in more.members { object[name] = value }
    return .object(object)
  }

  private func time(_ seconds: Double) -> JSON {
    .string("\(Timestamp(milliseconds: Timestamp.now.milliseconds + Int64(seconds * 1000)))")
  }

  @Test func `a job runs again after what it names, and tells each attempt`() async throws {
    let directory = TemporaryDirectory()
    try await TestNode.run { node async throws in
      let script = "echo >> \(directory.path)/count; [ $(wc -l < \(directory.path)/count) = 3 ] || exit 7; echo done"
      let pauses: JSON = ["kind": "constant", "seconds": 0.05]
      try await node.start(with(job("j", script), ["max_attempts": 5, "retry_on": [7], "backoff": pauses]))
      #expect(try await node.call("job.result", ["j"]) == ["success": "done\n"])
      let found = try await node.call("job.get", ["j"])
      let outcomes = found["attempts"]?.arrayValue?.map { $0["outcome"]?.stringValue }
      #expect(outcomes == ["failed", "failed", "completed"] && found["max_attempts"] == 5, "\(found)")
      #expect(found["attempts"]?[0]?["reason"] == "exit status 7")

      // Other ends are final, and so is the last attempt.
      try await node.start(with(job("other", "exit 6"), ["max_attempts": 5, "retry_on": [7]]))
      #expect(try await node.call("job.result", ["other"])["error"] == "exit status 6")
      try await node.start(
        with(job("often", "exit 6"), ["max_attempts": 2, "retry_on": ["failed"], "backoff": pauses]))
      #expect(try await node.call("job.result", ["often"])["error"] == "exit status 6")
      #expect(try await node.call("job.get", ["often"])["attempt"] == 2)
      let exhausted = try await node.call("jobs.query", [["status": "failed", "min_attempts": 2]])["jobs"]?.arrayValue
      #expect(exhausted?.map { $0["id"] } == ["often"])
    }
  }

  @Test func `a job that is stopped in the grace period after its timeout is not run again`() async throws {
    let directory = TemporaryDirectory()
    var options = TestNode.Options()
    options.killGrace = .seconds(60)
    try await TestNode.run(options) { node async throws in
      let script = "cd \(directory.path); trap 'touch late' TERM; until [ -e gate ]; do sleep 0.02; done"
      let pauses: JSON = ["kind": "constant", "seconds": 0.05]
      try await node.start(
        with(job("j", script, timeout: 0.5), ["max_attempts": 100, "retry_on": ["timeout"], "backoff": pauses]))
      #expect(await eventually { directory.text("late") != nil })
      async let stop = node.call("job.stop", node.secret(job: "j"))
      #expect(await eventually { await node.isStopping("j") })
      directory.write("", to: "gate")
      _ = try await stop
      #expect(try await node.call("job.result", ["j"]) == ["error": "stopped"])
    }
  }

  @Test func `a second attempt does not wait for a dependency that was met and then deleted`() async throws {
    let directory = TemporaryDirectory()
    try await TestNode.run { node async throws in
      _ = try await node.run(job("first"))
      let script =
        "cd \(directory.path); [ -e gate ] && exit; touch began; until [ -e gate ]; do sleep 0.02; done; exit 7"
      let pauses: JSON = ["kind": "constant", "seconds": 0.05]
      try await node.start(
        with(job("j", script), ["after": ["first"], "max_attempts": 2, "retry_on": [7], "backoff": pauses]))
      #expect(await eventually { directory.text("began") != nil })
      _ = try await node.call("job.delete", node.secret(job: "first"))
      directory.write("", to: "gate")
      #expect(try await eventually { try await node.status("j") == "completed" })
    }
  }

  @Test func `a job waits for its time, unless somebody wants it now`() async throws {
    try await TestNode.run { node async throws in
      try await node.start(with(job("later", "date +%s%3N"), ["run_at": time(0.5)]))
      try await node.start(with(job("next-year", "echo"), ["run_at": "2090-01-01T00:00:00Z"]))
      // They are in nobody's way.
      try await node.start(job("now"))
      #expect(try await node.call("job.result", ["now"])["success"] != nil)
      let waiting = try await node.call("job.get", ["next-year"])
      #expect(waiting["status"] == "queued" && waiting["waiting"] == "until 2090-01-01T00:00:00.000Z")
      let began = try #require(Int64(try await node.call("job.result", ["later"])["success"]!.stringValue!.dropLast()))
      let planned = Timestamp(rfc3339: try await node.call("job.get", ["later"])["run_at"]!.stringValue!)!
      #expect(began >= planned.milliseconds)
      #expect(
        try await node.call("job.start", ["secret": .string(Key.user), "job_id": "next-year", "now": true])
          == .null)
      #expect(try await node.call("job.result", ["next-year"])["success"] != nil)
    }
  }

  @Test func `a job that is not started in time fails, and urgent jobs go first`() async throws {
    try await TestNode.run { node async throws in
      try await node.start(job("runs", "sleep 60"))
      try await node.start(with(job("late"), ["start_before": time(0.2)]))
      try await node.start(job("plain"))
      try await node.start(with(job("urgent"), ["priority": 10]))
      #expect(try await node.call("job.get", ["plain"])["waiting"]?.stringValue?.hasPrefix("behind") == true)
      #expect(try await node.call("job.result", ["late"])["error"] == "it was not started in time (start_before)")
      #expect(try await node.call("job.stop", node.secret(job: "runs")) == .null)
      for id in ["plain", "urgent"] { _ = try await node.call("job.result", [.string(id)]) }
      let starts = try await node.call("events.list", ["params": ["kinds": ["job.started"]]])["events"]?.arrayValue
      #expect(starts?.compactMap { $0["job"]?.stringValue } == ["runs", "urgent", "plain"])
    }
  }

  @Test func `jobs fail at their deadline also far back in a long queue, which is only in the store`() async throws {
    try await TestNode.run { node async throws in
      try await node.start(job("runs", "sleep 600"))
      let plain = (0..<2200).map { job("plain-\($0)") }
      let late = (0..<1200).map { with(job("late-\($0)"), ["start_before": time(1)]) }
      let patient = with(job("patient"), ["start_before": time(3600)])
      _ = try await node.call("jobs.submit", ["secret": .string(Key.user), "jobs": .array(plain + late + [patient])])
      for number in late.indices {
        let result = try await node.call("job.result", [.string("late-\(number)")])
        try #require(result["error"] == "it was not started in time (start_before)")
      }
      for id in ["plain-2199", "patient"] { #expect(try await node.status(id) == "queued") }
    }
  }

  @Test func `of two jobs with one unique key the second is refused, however they come`() async throws {
    try await TestNode.run { node async throws in
      let key: JSONObject = ["unique": ["key": "sync"]]
      try await node.start(with(job("first", "sleep 60"), key))
      let second = with(job("second"), key)
      let error = try await node.error("jobs.create", ["secret": .string(Key.user), "job": second])
      #expect(error.code == -32004 && error.data["job"] == "first")
      // The same job again is no second one.
      #expect(
        try await node.call("jobs.create", ["secret": .string(Key.user), "job": with(job("first", "sleep 60"), key)])
          == "first")
      #expect(try await node.call("job.stop", node.secret(job: "first")) == .null)
      try await node.start(with(job("between", "sleep 60"), key))
      #expect(try await node.error("job.retry", node.secret(job: "first")).code == -32004)
      #expect(try await node.call("job.stop", node.secret(job: "between")) == .null)
      _ = try await node.run(second)
      let hour: JSONObject = ["unique": ["key": "sync", "for": 3600]]
      #expect(
        try await node.error("job.run", ["secret": .string(Key.user), "job": with(job("third"), hour)]).code == -32004)
      let many = (0..<50).map { with(job("m\($0)", "sleep 60"), ["unique": ["key": "many"]]) }
      let codes = try await withThrowingTaskGroup(of: Bool.self) { group in
        for job in many {
          group.addTask {
            (try? await node.call("jobs.create", ["secret": .string(Key.user), "job": job])) != nil
          }
        }
        return try await group.reduce(into: 0) { $0 += $1 ? 1 : 0 }
      }
      #expect(codes == 1)
    }
  }

  @Test func `a job has the trace of its request in its environment, unless it says another`() async throws {
    let trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
    try await TestNode.run { node async throws in
      let body: JSON = [
        "jsonrpc": "2.0", "id": 1, "method": "job.run",
        "params": ["secret": .string(Key.user), "job": job("traced", "echo $TRACEPARENT")],
      ]
      let response = try await node.post(body.text, headers: ["traceparent: \(trace)"])
      let answer = try response.json()
      let named = try #require(response.headers["traceresponse"])
      #expect(named.hasPrefix(trace.prefix(36)) && named.hasSuffix("-01") && named.count == 55 && named != trace)
      let events = try await node.call("events.list", ["job": "traced"])["events"]?.arrayValue ?? []
      #expect(events.count == 4 && events.allSatisfy { $0["traceparent"] == .string(trace) }, "\(events)")
      #expect(answer["result"] == ["success": .string("\(trace)\n")])
      #expect(try await node.call("job.get", ["traced"])["traceparent"] == .string(trace))
      // Repeated, by another span or without any, it is the same job.
      for header in ["traceparent: \(trace.replacing("00f0", with: "11f1"))", "X-Other: 1"] {
        #expect(try await node.post(body.text, headers: [header]).json()["result"] == answer["result"])
      }
      let own = "00-00000000000000000000000000000001-00f067aa0ba902b7-00"
      #expect(
        try await node.run(with(job("own", "echo $TRACEPARENT"), ["traceparent": .string(own)])) == [
          "success": .string("\(own)\n")
        ])
      for wrong in ["", "00-0-0-0", trace + "-x", "ff" + trace.dropFirst(2), trace.uppercased()] {
        let job = with(job("wrong"), ["traceparent": .string(wrong)])
        #expect(
          try await node.error("jobs.create", ["secret": .string(Key.user), "job": job]).code == -32602, "\(wrong)")
      }
    }
  }

  @Test func `jobs start as often as rates say`() async throws {
    try await TestNode.run { node async throws in
      let rate: JSON = ["starts": 2, "seconds": 2.0]
      let settings = try await node.call(
        "runner.update", ["secret": .string(Key.register), "name": "r", "concurrency": 10, "rate": rate])
      #expect(settings["rate"] == rate)
      _ = try await node.call(
        "jobs.submit", ["secret": .string(Key.user), "jobs": .array((0..<5).map { job("j\($0)") })])
      #expect(try await node.call("job.get", ["j4"])["waiting"]?.stringValue?.hasSuffix("2 starts in 2.0 s") == true)
      for number in 0..<5 { _ = try await node.call("job.result", [.string("j\(number)")]) }
      let starts = try await node.call("events.list", ["params": ["kinds": ["job.started"]]])["events"]?.arrayValue
      let times = (starts ?? []).compactMap { Timestamp(rfc3339: $0["at"]?.stringValue ?? "")?.milliseconds }
      // Each is dated a little after it has left the queue.
      #expect(times.count == 5 && zip(times, times.dropFirst(2)).allSatisfy { $1 - $0 > 1000 }, "\(times)")
    }
  }

  @Test func `all jobs that match a filter are stopped, run again and forgotten`() async throws {
    try await TestNode.run { node async throws in
      for id in ["a", "b", "c"] { try await node.start(job(id, "sleep 60")) }
      try await node.expect("a", becomes: "running")
      func act(_ method: String, _ filter: JSON, dry: Bool = false) async throws -> JSON {
        try await node.call(method, ["secret": .string(Key.user), "filter": filter, "dry_run": .bool(dry)])
      }
      let all: JSON = ["ids": ["c", "b", "a"], "refused": [], "more": false]
      let planned = try await act("jobs.stop", ["runner": "r"], dry: true)
      #expect(planned["ids"] == all["ids"] && planned["plan"]?.arrayValue?.map { $0["stage"] } == [0, 0, 1])
      #expect(try await node.status("c") == "queued")
      #expect(try await act("jobs.stop", ["runner": "r"]) == all)
      #expect(try await act("jobs.retry", ["status": "completed"])["ids"] == [])
      let retried = try await act("jobs.retry", [:])
      #expect(retried["ids"] == all["ids"] && retried["notes"]?.arrayValue?.map { $0["kind"] } == ["stopped"])
      #expect(try await act("jobs.delete", [:])["ids"] == [])
      #expect(try await act("jobs.stop", [:])["ids"]?.arrayValue?.count == 3)
      #expect(try await act("jobs.delete", ["status": "failed"]) == all)
      #expect(try await node.call("jobs.query", [[:]])["jobs"] == [])
      let error = try await node.error(
        "jobs.retry", ["secret": .string(Key.user), "filter": ["status": "running"]])
      #expect(error.code == -32602 && error.data["field"]?.stringValue?.hasSuffix("filter.status") == true)
    }
  }

  @Test func `a graph of jobs runs in its order, wherever it begins`() async throws {
    try await TestNode.run { node async throws in
      // The last ones first: what they wait for does not exist yet.
      let graph = [
        with(job("end"), ["after": ["left", "right"]]), with(job("left"), ["after": ["begin"]]),
        with(job("right"), ["after": ["begin"]]), job("begin"),
      ]
      try await node.start(graph[0])
      let reason: JSON = #"waiting for job "left", which does not exist, and for right"#
      #expect(try await eventually { try await node.call("job.get", ["end"])["waiting"] == reason })
      let answers = try await node.call(
        "jobs.submit", ["secret": .string(Key.user), "jobs": .array(Array(graph.dropFirst()))])
      #expect(answers == [["id": "left"], ["id": "right"], ["id": "begin"]])
      #expect(try await node.call("job.result", ["end"])["success"] != nil)
      let starts = try await node.call("events.list", ["params": ["kinds": ["job.started"]]])["events"]?.arrayValue
      let order = starts?.compactMap { $0["job"]?.stringValue } ?? []
      #expect(order.first == "begin" && order.last == "end" && order.count == 4)
    }
  }

  @Test func `a graph is made as a whole or not at all`() async throws {
    try await TestNode.run { node async throws in
      func submit(_ jobs: [JSON]) async throws -> [JSON] {
        let params: JSON = ["secret": .string(Key.user), "jobs": .array(jobs), "atomic": true]
        return try await node.call("jobs.submit", params).arrayValue ?? []
      }
      try await node.create(job("taken", "echo one"))
      let good = [with(job("end"), ["after": ["begin"]]), job("begin")]
      // One that has another's id, one without a runner, and one that is no job.
      for bad in [job("taken", "echo two"), with(job("lost"), ["runner": "nobody"]), ["id": "half"]] {
        let answers = try await submit(good + [bad])
        #expect(answers.count == 3 && answers.allSatisfy { $0["error"] != nil }, "\(answers)")
        for id in ["end", "begin"] { #expect(try await node.error("job.status", [.string(id)]).code == -32002) }
      }
      #expect(try await node.status("taken") == "created")
      // What was there before the call stays.
      _ = try await submit([job("taken", "echo one"), with(job("lost"), ["runner": "nobody"])])
      #expect(try await node.status("taken") == "created")
      #expect(try await submit(good) == [["id": "end"], ["id": "begin"]])
      #expect(try await node.call("job.result", ["end"])["success"] != nil)
      #expect(try await submit(good) == [["id": "end"], ["id": "begin"]])
    }
  }

  @Test func `a job that was hurried and still waits for another keeps its deadline`() async throws {
    try await TestNode.run { node async throws in
      func time(_ seconds: Int64) -> JSON {
        .string("\(Timestamp(milliseconds: Timestamp.now.milliseconds + seconds * 1000))")
      }
      try await node.create(with(job("j"), ["after": ["never"], "run_at": time(1), "start_before": time(2)]))
      _ = try await node.call("job.start", node.secret(job: "j").with("now", value: true))
      #expect(try await node.call("job.result", ["j"]) == ["error": "it was not started in time (start_before)"])
    }
  }

  @Test func `a dependency that was met stays met, also if it is deleted and the node restarts`() async throws {
    let directory = TemporaryDirectory()
    var options = TestNode.Options()
    options.database = "\(directory.path)/jobs.db"
    options.runners.append(runner("other", queue: "other"))
    try await TestNode.run(options) { node async throws in
      _ = try await node.call("stop_runner", ["secret": .string(Key.register), "actor_id": "r"])
      try await node.start(with(job("ready"), ["after": ["first"]]))
      try await node.start(with(job("half"), ["after": ["first", "second"]]))
      _ = try await node.run(job("first", runner: "other"))
      for (id, unmet) in [("ready", []), ("half", [JobID(trusted: "second")])] {
        #expect(try await eventually { try await node.store.record(JobID(trusted: id)).unmetDependencies == unmet })
      }
      #expect(try await node.call("job.delete", node.secret(job: "first")) == .null)
    }
    try await TestNode.run(options) { node async throws in
      _ = try await node.call("start_runner", ["secret": .string(Key.register), "actor_id": "r"])
      #expect(try await node.call("job.result", ["ready"])["success"] != nil)
      let reason: JSON = #"waiting for job "second", which does not exist"#
      #expect(try await eventually { try await node.call("job.get", ["half"])["waiting"] == reason })
      _ = try await node.run(job("second", runner: "other"))
      #expect(try await node.call("job.result", ["half"])["success"] != nil)
    }
  }

  @Test func `a job whose predecessor fails does as it says, and none may wait for itself`() async throws {
    try await TestNode.run { node async throws in
      try await node.start(with(job("fails"), ["after": ["bad"]]))
      try await node.start(with(job("runs"), ["after": ["bad"], "on_failure": "run"]))
      try await node.start(with(job("waits"), ["after": ["bad"], "on_failure": "wait"]))
      try await node.start(with(job("next"), ["after": ["fails"]]))
      try await node.start(job("bad", "test -e $HOME/good"))
      #expect(
        try await node.call("job.result", ["next"])["error"]
          == "job fails, after which it was to run, did not complete")
      #expect(try await node.call("job.result", ["runs"])["success"] != nil)
      #expect(try await node.call("job.get", ["waits"])["waiting"] == "after bad")
      #expect(try await node.call("job.get", ["bad"])["dependents"] == ["waits"])
      #expect(try await node.call("job.get", ["waits"])["dependents"] == nil)
      _ = try await node.call("job.run", ["secret": .string(Key.user), "job": job("mend", "touch $HOME/good")])
      #expect(try await node.call("job.retry", node.secret(job: "bad")) == .null)
      #expect(try await node.call("job.result", ["waits"])["success"] != nil)

      // A job that is stopped waits no more, also for what a later one of its name is not to run after.
      try await node.start(with(job("again"), ["after": ["never"]]))
      #expect(try await node.call("job.stop", node.secret(job: "again")) == .null)
      #expect(try await node.call("job.delete", node.secret(job: "again")) == .null)
      try await node.start(with(job("again"), ["after": ["mend"]]))
      #expect(try await node.call("job.result", ["again"])["success"] != nil)

      let circle = [
        with(job("a"), ["after": ["b"]]), with(job("b"), ["after": ["c"]]), with(job("c"), ["after": ["a"]]),
      ]
      let answers = try await node.call("jobs.submit", ["secret": .string(Key.user), "jobs": .array(circle)])
      #expect(answers.arrayValue?.allSatisfy { $0["error"]?["code"] == -32602 } == true, "\(answers)")
      for job in circle.dropLast() { try await node.create(job) }
      let error = try await node.error("jobs.create", ["secret": .string(Key.user), "job": circle[2]])
      #expect(error.code == -32602 && error.data["field"]?.stringValue?.hasSuffix("after") == true)
    }
  }

  @Test func `of the jobs of one key so many run as it may, and the others are not held up`() async throws {
    var options = TestNode.Options()
    options.runners = [runner("r", queue: "q", concurrency: 4)]
    try await TestNode.run(options) { node async throws in
      for id in ["a1", "a2", "a3"] {
        try await node.start(with(job(id, "sleep 60"), ["limit": ["key": "customer a", "concurrency": 2]]))
      }
      try await node.start(with(job("b1", "sleep 60"), ["limit": ["key": "customer b"]]))
      for id in ["a1", "a2", "b1"] { try await node.expect(id, becomes: "running") }
      #expect(try await node.status("a3") == "queued")
      #expect(try await node.call("job.stop", node.secret(job: "a1")) == .null)
      try await node.expect("a3", becomes: "running")
      for id in ["a2", "a3", "b1"] { _ = try await node.call("job.stop", node.secret(job: id)) }
    }
  }

  @Test func `a field that says nothing valid is named`() async throws {
    try await TestNode.run { node async throws in
      let wrong: [(JSONObject, String)] = [
        (["priority": 101], "priority"), (["run_at": "tomorrow"], "run_at"), (["max_attempts": 0], "max_attempts"),
        (["retry_on": ["sometimes"]], "retry_on"), (["retry_on": [0]], "retry_on"),
        (["backoff": ["kind": "square"]], "backoff.kind"), (["backoff": ["pause": 1]], "backoff.pause"),
        (["backoff": ["jitter": 2]], "backoff.jitter"),
      ]
      for (fields, name) in wrong {
        let params: JSON = ["secret": .string(Key.user), "job": with(job("j"), fields)]
        let error = try await node.error("jobs.create", params)
        #expect(error.code == -32602 && error.data["field"]?.stringValue?.hasSuffix("job.\(name)") == true, "\(error)")
      }
    }
  }
}

extension TestNode {
  /// Whether a request to stop a job has reached the runner that executes it.
  fileprivate func isStopping(_ job: String) async -> Bool {
    let id = JobID(trusted: job)
    return await registry.context.held.holder(of: id)?.running[id]?.stop != nil
  }
}
