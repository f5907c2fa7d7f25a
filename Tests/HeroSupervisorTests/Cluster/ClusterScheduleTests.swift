import Foundation
import JSONRPC
import Supervisor
import TestKit
import Testing

@testable import JobModel

/// Schedules whose owner dies about the instant at which they fire.
@Suite("Schedules of a cluster", .serialized, .timeLimit(.minutes(40)))
struct ClusterScheduleTests {
  private let names = ["n1", "n2", "n3"]

  /// HERO_SCHEDULE_KILLS: how often an owner is killed; three times by itself.
  @Test("each firing runs once, however often the owner of the runner dies around it", arguments: [false, true])
  func owners(sharesStore: Bool) async throws {
    let kills = ProcessInfo.processInfo.environment["HERO_SCHEDULE_KILLS"].flatMap(Int.init) ?? 3
    let store = try ClusterScene.store(isShared: sharesStore, leaseSeconds: 15)
    try await ClusterScene.run(profile: "lan", store: store) { scene async throws in
      try await scene.start(names)
      try await scene.register("r", at: "n1")
      let schedule: JSONObject = [
        "name": "tick", "cron": "* * * * * *",
        "job": ["runner": "r", "payload": .string("echo $HERO_JOB_ID >> \(scene.runs)")],
      ]
      _ = try await scene.admin("schedule.create", schedule, at: "n2")
      var random = TestSeed.generator()
      for _ in 0..<kills {
        // Within a tenth of a second around the firing.
        let now = Timestamp.now.milliseconds
        try await scene.loop.sleep(for: .milliseconds(3000 - now % 1000 + .random(in: -100...100, using: &random)))
        let owner = try await owner(scene)
        await scene.kill(owner)
        try await scene.loop.sleep(for: .milliseconds(1500))
        try await scene.start(owner)
        try await scene.connected(names)
        // The next round needs an owner to kill.
        try await scene.agree(names)
      }
      try await scene.loop.sleep(for: .seconds(2))
      _ = try await scene.admin("schedule.pause", ["name": "tick"], at: "n3")
      let last = try #require(try await scene.call("n1", "schedule.get", ["tick"])["last"]?["job_id"]?.stringValue)
      for name in names { _ = try? await scene.call(name, "job.result", [.string(last)]) }
      func jobs() async throws -> [(id: String, status: String)] {
        let page = try await scene.call("n1", "jobs.query", ["params": ["limit": 1000]])["jobs"]?.arrayValue ?? []
        return page.compactMap { job in
          guard let id = job["id"]?.stringValue, let status = job["status"]?.stringValue else { return nil }
          return (id, status)
        }
      }
      #expect(
        try await eventually {
          try await jobs().allSatisfy { $0.status == "completed" || $0.status == "failed" }
        })
      let ran = try String(contentsOfFile: scene.runs, encoding: .utf8).split(separator: "\n").map(String.init)
      // Read second, because a firing that was due before the pause may still create a job.
      let made = try await jobs().map(\.id)
      #expect(Set(made).count == made.count && made.count > 3 * kills)
      #expect(Set(ran).isSubset(of: made))
      // What ran when its node was killed runs again, as an attempt of the same job; all others ran once.
      #expect(ran.count - Set(ran).count <= kills, "\(ran)")
      // None is left out between the first and the last, in either store once all nodes are back.
      let times = made.compactMap { Timestamp(rfc3339: String($0.dropFirst(5))).map { $0.milliseconds / 1000 } }
        .sorted()
      #expect(times == Array(times[0]...times.last!), "\(times)")
    }
  }

  private func owner(_ scene: ClusterScene) async throws -> String {
    for name in names {
      if let status = try? await scene.call(name, "get_runner_status", ["r"]), status["state"] == "running" {
        return try #require(status["node"]?.stringValue)
      }
    }
    throw CancellationError()
  }
}
