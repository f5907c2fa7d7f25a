import JSONRPC
import TestKit
import Testing

@Suite("What schedules report", .timeLimit(.minutes(5)))
struct ScheduleReportTests {
  private func schedules(_ name: String, cron: String = "@yearly", runner: String = "r", executor: String = "shell")
    -> String
  {
    #"[{"name": "\#(name)", "cron": "\#(cron)", "job": {"runner": "\#(runner)", "executor": "\#(executor)", "payload": ""}}]"#
  }

  @Test func `every node reports why a schedule cannot fire, until it can`() async throws {
    try await ClusterScene.run { scene async throws in
      try await scene.start(
        "n1", knowsOthers: false, environment: ["HERO_SCHEDULES=\(schedules("s", executor: "shel"))"])
      try await scene.start("n2")
      try await scene.connected(["n1", "n2"])
      @Sendable func expect(_ problem: String?) async throws {
        for node in ["n1", "n2"] {
          try await scene.eventually("\(node) reports \(problem ?? "nothing")") {
            let schedule = try await scene.call(node, "schedule.list")[0]
            let (metrics, log) = (try await scene.metrics(node), await scene.log(node))
            guard metrics.contains(#"hero_schedule_failing{schedule="s"} \#(problem == nil ? 0 : 1)"#) else {
              return false
            }
            guard let problem else { return schedule?["state"] == "active" }
            return schedule?["problem"]?.stringValue?.contains(problem) == true && log.contains(problem)
          }
        }
      }
      try await expect("does not exist")
      try await scene.register("r", at: "n1")
      try await expect("does not allow executor")
      let updated = try await scene.admin(
        "schedule.update", ["name": "s", "job": ["runner": "r", "payload": ""]], at: "n2")
      #expect(updated["source"] == "config" && updated["warnings"]?.arrayValue?.count == 1)
      try await expect(nil)
    }
  }

  @Test func `a schedule that left the configuration is reported, and so is AWS syntax`() async throws {
    try await ClusterScene.run(runners: #"[{"name": "r"}]"#) { scene async throws in
      try await scene.start("n1", knowsOthers: false, environment: ["HERO_SCHEDULES=\(schedules("a"))"])
      #expect(await scene.terminate("n1") == 0)
      try await scene.start(
        "n1", knowsOthers: false, environment: ["HERO_SCHEDULES=\(schedules("b", cron: "0 12 * * ? *"))"])
      let list = try await scene.call("n1", "schedule.list")
      #expect(list[0]?["source"] == "removed_from_config" && list[1]?["source"] == "config")
      for (index, text) in ["no longer in the configuration", "AWS syntax"].enumerated() {
        #expect(list[index]?["warnings"]?[0]?.stringValue?.contains(text) == true)
        #expect(await scene.log("n1").contains(text))
      }
      #expect(try await scene.admin("schedule.update", ["name": "a"], at: "n1")["source"] == "api")
    }
  }

  @Test func `a strict check fails for a schedule that cannot fire as written`() async throws {
    let directory = TemporaryDirectory()
    let cases = [
      (schedules("s"), ""), (schedules("s", runner: "rr"), "job.runner"),
      (schedules("s", executor: "shel"), "job.executor"), (schedules("s", cron: "0 12 * * ? *"), "cron"),
    ]
    for (list, field) in cases {
      let path = directory.write(#"{"runners": [{"name": "r"}], "schedules": \#(list)}"#, to: "c.json")
      let outcome = try await CommandLineTool.run("config", "check", "--strict", path)
      #expect((outcome.status == 0) == field.isEmpty, "\(outcome)")
      #expect("\(outcome)".contains("schedules[0].\(field)") != field.isEmpty, "\(outcome)")
    }
    withExtendedLifetime(directory) {}
  }

  @Test func `the command takes job flags and rounds nothing`() async throws {
    let node = try await FakeNode { _ in ["name": "s"] }
    for (every, status) in [("1500ms", 2), ("5min", 0)] {
      let outcome = try await CommandLineTool.run(
        "schedule", "create", "s", "-r", "r", "--every", every, "--env", "A=b", "--priority", "5", "--endpoint",
        node.endpoint, "-", input: "date")
      #expect(outcome.status == status, "\(outcome)")
      #expect("\(outcome)".contains("whole number of seconds") == (status != 0), "\(outcome)")
    }
    let sent = node.calls.filter { $0.method == "schedule.create" }.map(\.params)
    let job: JSON = ["runner": "r", "env_vars": ["A": "b"], "priority": 5, "payload": "date"]
    let expected: [JSON] = [["name": "s", "job": job, "every_seconds": 300]]
    #expect(sent == expected)
    await node.stop()
  }
}
