import EventLoop
import JSONRPC
import SQLiteJobStore
import Supervisor
import TestKit
import Testing

@testable import Placement
@testable import Registry
@testable import Scheduling

/// The tests move the store's clock instead of waiting for firings.
@Suite(.timeLimit(.minutes(5))) struct SchedulePolicyTests {
  private let options = TestNode.Options(runners: [runner("r", queue: "q", concurrency: 4)])
  private let slow: JSON = ["runner": "r", "payload": "sleep 600"]

  private func params(_ fields: JSONObject) -> JSON {
    var all = fields
    all["secret"] = .string(Key.user)
    all["name"] = "s"
    return .object(all)
  }

  @discardableResult
  private func call(_ node: TestNode, _ verb: String, _ fields: JSONObject = [:]) async throws -> JSON {
    try await node.call("schedule.\(verb)", params(fields))
  }

  private func jobs(_ node: TestNode) async throws -> [String] {
    let jobs = try await node.call("jobs.query", [["runner": "r"]])["jobs"]?.arrayValue ?? []
    return jobs.compactMap { $0["id"]?.stringValue }.sorted()
  }

  private func advance(_ node: TestNode, hours: Int, minutes: Int = 0) {
    node.store.time.set(node.store.time.now + .seconds(hours * 3600 + minutes * 60))
    node.loop.execute { [view = node.registry.view] in view.changed() }
  }

  /// Waits until the scheduler has handled every firing that is due.
  private func settle(_ node: TestNode) async {
    let isSettled = await eventually {
      node.registry.schedules.all.allSatisfy {
        $0.last?.isDone == true && $0.schedule.due(after: $0.last, at: node.registry.scheduleTime) == nil
      }
    }
    #expect(isSettled)
  }

  /// The outcomes, newest first, with "job" for each run that has one.
  private func outcomes(_ node: TestNode) async -> [String]? {
    let runs = try? await call(node, "get", ["runs": 20])["runs"]?.arrayValue
    return runs?.compactMap { $0["job_id"]?.stringValue == nil ? $0["outcome"]?.stringValue : "job" }
  }

  /// Returns once the queue has started every earlier job that it may start.
  private func flushQueue(_ node: TestNode) async throws {
    try await node.start(job("marker", "true"))
    try await node.expect("marker", becomes: "completed")
  }

  @Test(arguments: ["queue", "skip", "allow"])
  func `caught-up firings all run, one at a time unless overlap is allowed`(overlap: String) async throws {
    try await TestNode.run(options) { node async throws in
      try await call(
        node, "create", ["every_seconds": 3600, "overlap": .string(overlap), "catch_up": "all", "job": slow])
      advance(node, hours: 3)
      await settle(node)
      let ids = try await jobs(node)
      try #require(ids.count == 3)
      try await flushQueue(node)
      for id in ids.dropFirst() { #expect(try await node.status(id) == (overlap == "allow" ? "running" : "queued")) }
      _ = try await node.call("job.stop", node.secret(job: ids[0]))
      try await node.expect(ids[1], becomes: "running")
    }
  }

  @Test func `a job with a wider limit of its own still waits`() async throws {
    try await TestNode.run(options) { node async throws in
      let limited: JSON = ["runner": "r", "payload": "sleep 600", "limit": ["key": "k", "concurrency": 4]]
      try await call(node, "create", ["every_seconds": 3600, "job": limited])
      let first = try #require(try await call(node, "trigger").stringValue)
      advance(node, hours: 1)
      try await flushQueue(node)
      #expect(try await jobs(node) == ["marker", first])
      _ = try await node.call("job.stop", node.secret(job: first))
      await settle(node)
      #expect(try await jobs(node).count == 3)
    }
  }

  @Test(arguments: ["skip", "replace"])
  func `a triggered run counts as the previous job`(overlap: String) async throws {
    try await TestNode.run(options) { node async throws in
      try await call(node, "create", ["every_seconds": 3600, "overlap": .string(overlap), "job": slow])
      let triggered = try #require(try await call(node, "trigger").stringValue)
      try await node.expect(triggered, becomes: "running")
      advance(node, hours: 1)
      await settle(node)
      #expect(try await jobs(node).count == (overlap == "skip" ? 1 : 2))
      #expect(try await node.status(triggered) == (overlap == "skip" ? "running" : "failed"))
    }
  }

  @Test(arguments: [("none", 0), ("one", 1), ("all", 3)])
  func `even the latest firing of a pause is missed`(policy: String, count: Int) async throws {
    try await TestNode.run(options) { node async throws in
      try await call(node, "create", ["every_seconds": 3600, "catch_up": .string(policy), "job": slow])
      try await call(node, "pause")
      advance(node, hours: 3)
      try await call(node, "resume")
      await settle(node)
      let ids = try await jobs(node)
      #expect(ids.count == count)
      #expect(try await call(node, "get")["last"]?["job_id"]?.stringValue == ids.last)
      #expect(await outcomes(node) == ids.map { _ in "job" })
    }
  }

  @Test(arguments: [
    ("none", 3, ["missed", "missed", "missed"]), ("one", 3, ["job", "missed", "missed"]), ("one", 1, ["job"]),
    ("all", 2, ["job", "job"]),
  ])
  func `firings that are dropped after an outage are missed runs`(policy: String, hours: Int, expected: [String])
    async throws
  {
    try await TestNode.run(options) { node async throws in
      try await call(node, "create", ["every_seconds": 3600, "catch_up": .string(policy), "job": slow])
      advance(node, hours: hours, minutes: 30)
      await settle(node)
      #expect(await eventually { await outcomes(node) == expected })
    }
  }

  @Test func `a new timing has missed nothing`() async throws {
    try await TestNode.run(options) { node async throws in
      try await call(node, "create", ["every_seconds": 86400, "job": slow])
      advance(node, hours: 5)
      try await call(node, "update", ["every_seconds": 3600])
      advance(node, hours: 1)
      await settle(node)
      #expect(await outcomes(node) == ["job"])
    }
  }

  @Test func `a firing whose job is rejected is a refused run`() async throws {
    try await TestNode.run(options) { node async throws in
      try await call(
        node, "create", ["every_seconds": 3600, "job": ["runner": "r", "payload": "", "executor": "shel"]])
      advance(node, hours: 1)
      #expect(await eventually { await outcomes(node) == ["refused"] })
    }
  }

  @Test func `a new schedule fires although the store's clock is behind`() async throws {
    try await TestNode.run(options) { node async throws in
      advance(node, hours: -5)
      let created = try await call(node, "create", ["every_seconds": "1h", "job": slow])
      advance(node, hours: 1)
      await settle(node)
      #expect(try await call(node, "get")["last"]?["at"] == created["next"]?[0])
    }
  }

  @Test func `a repeated creation changes nothing`() async throws {
    try await TestNode.run(options) { node async throws in
      let fields: JSONObject = ["cron": "CRON_TZ=europe/berlin @yearly ", "job": slow]
      let created = try await call(node, "create", fields)
      #expect(created["cron"] == "@yearly" && created["time_zone"] == "Europe/Berlin")
      #expect(created["overlap"] == "queue")
      try await call(node, "pause")
      let before = await node.records.records
      advance(node, hours: 1)
      #expect(try await call(node, "create", fields)["state"] == "paused")
      #expect(await node.records.records == before)
    }
  }

  @Test(arguments: [
    ("0 12 * * ? *", "use \"0 12 * * *\""), ("0 25 * * *", "hour must be 0-23, got 25"),
    ("TZ=Asia/Tokyo @daily", "UTC conflicts with Asia/Tokyo"),
  ])
  func `a rejected expression is explained`(cron: String, message: String) async throws {
    try await TestNode.run(options) { node async throws in
      let error = try await node.error(
        "schedule.create", params(["cron": .string(cron), "time_zone": "utc", "job": slow]))
      #expect(error.code == -32602 && error.message.contains(message), "\(error)")
    }
  }

  @Test func `an unknown executor is reported before the first firing`() async throws {
    try await TestNode.run(options) { node async throws in
      let feed = ClusterFeed(node.registry)
      let created = try await call(
        node, "create", ["cron": "@yearly", "job": ["runner": "r", "payload": "", "executor": "shel"]])
      #expect(created["state"] == "failing" && created["problem"]?.stringValue?.contains("\"shel\"") == true)
      #expect(await feed.next()?.kind == .scheduleCreated)
      let event = await feed.next()
      #expect(event?.kind == .scheduleFailing && event?.reason == created["problem"]?.stringValue)
      #expect(try await call(node, "update", ["job": slow])["state"] == "active")
      #expect(await feed.next()?.kind == .scheduleUpdated)
      #expect(await feed.next()?.kind == .scheduleRecovered)
    }
  }
}
