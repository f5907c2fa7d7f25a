import JSONRPC
import TestKit
import Testing

@Suite("Schedules of the configuration", .timeLimit(.minutes(5)))
struct ConfiguredScheduleTests {
  @Test func `hold from each start on, and stay paused`() async throws {
    @Sendable func schedules(_ seconds: Int) -> [String] {
      [#"HERO_SCHEDULES=[{"name": "pulse", "every_seconds": \#(seconds), "job": {"runner": "r", "payload": "true"}}]"#]
    }
    try await ClusterScene.run(runners: #"[{"name": "r"}]"#) { scene async throws in
      try await scene.start("n1", knowsOthers: false, environment: schedules(1))
      @Sendable func last() async throws -> JSON? {
        try await scene.call("n1", "schedule.get", ["pulse"])["last"]?["job_id"]
      }
      try await scene.eventually("it fires") { try await last()?.stringValue != nil }
      _ = try await scene.admin("schedule.pause", ["name": "pulse"], at: "n1")
      #expect(await scene.terminate("n1") == 0)
      try await scene.start("n1", knowsOthers: false, environment: schedules(3600))
      let schedule = try await scene.call("n1", "schedule.get", ["pulse"])
      #expect(schedule["every_seconds"] == 3600 && schedule["paused"] == true)
      _ = try await scene.admin("schedule.delete", ["name": "pulse"], at: "n1")
      #expect(await scene.terminate("n1") == 0)
      try await scene.start("n1", knowsOthers: false, environment: schedules(3600))
      #expect(try await scene.call("n1", "schedule.list").arrayValue?.count == 1)
    }
  }
}
