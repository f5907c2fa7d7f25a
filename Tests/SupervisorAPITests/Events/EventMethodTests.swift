import EventLoop
import JSONRPC
import Supervisor
import TestKit
import Testing

/// What a node tells of the past of its jobs, and as it happens.
@Suite("job.get, job.history, job.retry, events.list", .timeLimit(.minutes(5)))
struct EventMethodTests {
  private func kinds(_ answer: JSON) -> [String] { (answer.arrayValue ?? []).compactMap { $0["event"]?.stringValue } }

  @Test func `a job tells its attempts, and may have another`() async throws {
    try await TestNode.run { node async throws in
      try await node.start(job("j", "echo $HERO_ATTEMPT; exit 3"))
      #expect(try await node.call("job.result", ["j"])["error"] != nil)
      let first = try await node.call("job.get", ["j"])
      #expect(first["status"] == "failed" && first["node"] == "n1" && first["waiting"] == nil)
      #expect(first["payload"]?.stringValue?.hasPrefix("echo") == true)
      #expect(first["attempts"]?.arrayValue?.count == 1)
      #expect(first["attempts"]?[0]?["outcome"] == "failed" && first["attempts"]?[0]?["reason"] == "exit status 3")
      #expect(try await node.call("job.retry", node.secret(job: "j")) == .null)
      #expect(try await node.call("job.result", ["j"])["error"] != nil)
      #expect(try await node.call("job.get", ["j"])["attempts"]?.arrayValue?.count == 2)
      let history = try await node.call("job.history", ["j"])
      #expect(
        kinds(history) == [
          "job.created", "job.queued", "job.started", "job.failed", "job.requeued", "job.started", "job.failed",
        ])
      #expect(try await node.error("job.get", ["other"]).code == -32002)
    }
  }

  @Test func `a job says why it waits`() async throws {
    try await TestNode.run { node async throws in
      try await node.create(job("created"))
      #expect(try await node.call("job.get", ["created"])["waiting"] == "not started (call job.start)")
      try await node.start(job("runs", "sleep 60"))
      for id in ["first", "second"] { try await node.start(job(id)) }
      #expect(try await node.call("job.get", ["first"])["waiting"] == "next in queue q, 1 at a time")
      #expect(try await node.call("job.get", ["second"])["waiting"] == "behind 1 of queue q, 1 at a time")
      #expect(try await node.call("job.stop", node.secret(job: "runs")) == .null)
    }
  }

  @Test func `events are told from a cursor on, each once, and waited for`() async throws {
    try await TestNode.run { node async throws in
      func list(_ more: JSONObject = [:]) async throws -> JSON {
        try await node.call("events.list", ["params": .object(more)])
      }
      let start = try #require(try await list()["cursor"])
      let waiting = Task(executorPreference: node.loop) {
        try await node.call(
          "events.list", ["params": ["after": start, "wait_seconds": 10, "kinds": ["job.completed"]]])
      }
      try await node.start(job("j"))
      let ended = try await waiting.value
      #expect(kinds(ended["events"] ?? .null) == ["job.completed"])
      #expect(ended["events"]?[0]?["job"] == "j" && ended["gaps"] == [])
      let all = try await list(["after": start])
      #expect(kinds(all["events"] ?? .null) == ["job.created", "job.queued", "job.started", "job.completed"])
      let rest = try await list(["after": try #require(all["cursor"])])
      #expect(rest["events"] == [])
      #expect(try await list(["after": start, "job": "other"])["events"] == [])
      // A page of a filter ends behind what it has, and the next one goes on there.
      let first = try await list(["after": start, "job": "j", "limit": 1])
      let second = try await list(["after": try #require(first["cursor"]), "job": "j", "limit": 1])
      #expect(kinds(first["events"] ?? .null) + kinds(second["events"] ?? .null) == ["job.created", "job.queued"])
      #expect(
        kinds(try await list(["after": start, "runner": "r", "kinds": ["job.queued"]])["events"] ?? .null) == [
          "job.queued"
        ])
      for wrong: JSONObject in [
        ["after": "x"], ["kinds": ["job.nothing"]], ["wait_seconds": 61], ["kind": "job.queued"],
      ] {
        await #expect(throws: (any Error).self) { _ = try await list(wrong) }
      }
    }
  }
}
