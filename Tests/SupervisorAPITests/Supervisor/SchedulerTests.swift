import ExactText
import Gossip
import JSONRPC
import Supervisor
import TestKit
import Testing

@testable import Catalog

@Suite(.timeLimit(.minutes(5))) struct SchedulerTests {
  private func jobs(_ node: TestNode, _ status: JSON) async throws -> [JSON] {
    try await node.call("jobs.query", [["status": status]])["jobs"]?.arrayValue?.compactMap { $0["id"] } ?? []
  }

  private func firings(_ node: TestNode, _ outcome: String) async throws -> Int {
    let lines = try await node.exchange("GET", "/metrics").text.split(separator: "\n")
    let line = try #require(lines.first { $0.hasPrefix("hero_schedule_firings_total{outcome=\"\(outcome)\"}") })
    return try #require(Int(line.split(separator: " ")[1]))
  }

  @Test func `the error of a firing ends when another node completes that firing`() async throws {
    try await TestNode.run { node async throws in
      let job: JSON = ["runner": "r", "payload": "true"]
      _ = try await node.call(
        "schedule.create", ["secret": .string(Key.user), "name": "s", "every_seconds": 86400, "job": job])
      let (name, directory) = (try ScheduleName("s"), node.registry.schedules)
      let time = try #require(directory[name]).schedule.createdAt
      func record(isDone: Bool) async throws {
        let firing = Firing(time: time, isDone: isDone, formerJobTime: Firing.noJob)
        let subject = Record.Subject(kind: Schedule.firingKind, name: ExactText("s"))
        _ = try await node.records.change(subject) { (_, _) throws(Never) in .set(body: firing.body) }
        node.loop.execute { [view = node.registry.view] in view.changed(schedule: name) }
      }
      node.registry.context.lifecycle.suspend("no lease")
      try await record(isDone: false)
      #expect(await eventually { directory.problems[name]?.contains("no lease") == true })
      try await record(isDone: true)
      #expect(await eventually { directory.problems[name] == nil })
      node.registry.context.lifecycle.resume()
    }
  }

  @Test func `skip makes no job for as long as the last one runs, and replace stops that one`() async throws {
    try await TestNode.run { node async throws in
      let job: JSON = ["runner": "r", "payload": "sleep 600"]
      _ = try await node.call(
        "schedule.create",
        ["secret": .string(Key.user), "name": "s", "every_seconds": 1, "overlap": "skip", "job": job])
      #expect(try await eventually { try await firings(node, "skipped") >= 3 })
      #expect(try await eventually { try await jobs(node, "running").count == 1 })
      let first = try #require(try await jobs(node, "running").first)
      #expect(try await jobs(node, "queued") == [])
      #expect(try await firings(node, "fired") == 1)
      #expect(try await node.call("schedule.get", ["s"])["last"]?["job_id"] == first)

      let updated = try await node.call(
        "schedule.update", ["secret": .string(Key.user), "name": "s", "overlap": "replace"])
      #expect(updated["every_seconds"] == 1 && updated["job"]?["payload"] == "sleep 600")
      #expect(try await node.call("job.result", [first]) == ["error": "stopped"])
      #expect(try await eventually { try await jobs(node, "failed").count >= 3 })
    }
  }
}
