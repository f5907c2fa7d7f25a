import JSONRPC
import Supervisor
import TestKit
import Testing

@testable import Commands

@Suite("Logs of jobs", .timeLimit(.minutes(5)))
struct JobLogTests {
  @Test("lines come whole, whatever the pieces")
  func lines() {
    func text(_ lines: [[UInt8]]) -> [String] { lines.map { String(decoding: $0, as: UTF8.self) } }
    var assembly = LineAssembly()
    #expect(text(assembly.add(Array("one\ntw".utf8))) == ["one"])
    #expect(text(assembly.add(Array("o".utf8))) == [])
    #expect(text(assembly.add(Array("\n\nthree".utf8))) == ["two", ""])
    #expect(assembly.end().map { text([$0]) } == ["three"] && assembly.end() == nil)
    // A bar that shows progress has no end.
    #expect(assembly.add(Array(repeating: 46, count: LineAssembly.maximumBytes)).count == 1)
  }

  @Test("a line shows its job, and when it came if that is known")
  func marks() {
    func text(_ label: String?, _ time: Timestamp??) -> String {
      String(decoding: LogPrinter.marked([Array("a".utf8)], label: label, time: time), as: UTF8.self)
    }
    #expect(text("85b43aba", nil) == "85b43aba  a\n")
    #expect(text(nil, .some(Timestamp(milliseconds: 0))) == "1970-01-01T00:00:00.000Z  a\n")
    #expect(text("j", .some(nil)) == "-                         j  a\n")
  }

  @Test("each start of a job is followed once, whether it was found or an event told of it")
  func followed() {
    let jobs = FollowedJobs(maxConcurrent: 2)
    #expect(jobs.recordStart("a", attempt: 1, byEvent: false))
    #expect(jobs.next(after: "a", attempt: 1) == nil)
    // The event of the start that was found.
    #expect(!jobs.recordStart("a", attempt: 1, byEvent: true))
    #expect(jobs.recordStart("a", attempt: 2, byEvent: true))
    // It starts again while its last lines are printed.
    #expect(!jobs.recordStart("a", attempt: 3, byEvent: true))
    #expect(jobs.next(after: "a", attempt: 2) == "a")
    #expect(jobs.recordStart("b", attempt: 1, byEvent: true))
    #expect(!jobs.recordStart("c", attempt: 1, byEvent: true))
    #expect(jobs.next(after: "b", attempt: nil) == "c")
    #expect(jobs.next(after: "c", attempt: 1) == nil && jobs.next(after: "a", attempt: 3) == nil)
    // A start that was undone never gets output.
    #expect(jobs.recordStart("d", attempt: 2, byEvent: true))
    #expect(jobs.next(after: "d", attempt: 1) == "d" && jobs.next(after: "d", attempt: 1) == nil)
  }

  @Test("a short id is a part of the id only where it tells jobs apart")
  func labels() {
    let jobs = FollowedJobs(maxConcurrent: 9)
    let id = "85b43aba-1efe-4fc1-b1cd-48c6a94c0ba2"
    #expect(jobs.label(of: id) == "85b43aba" && jobs.label(of: id) == "85b43aba")
    #expect(jobs.label(of: "85b43aba-0000-4fc1-b1cd-48c6a94c0ba2") == "85b43aba-0000-4fc1-b1cd-48c6a94c0ba2")
    #expect(jobs.label(of: "backup-2026-12-21") == "backup-2026-12-21")
  }

  @Test("an attempt is asked for by its number, and refused when it has not been")
  func attempts() async throws {
    let node = try await FakeNode { call throws(JSONRPCError) in
      let attempt = call.params["attempt"]?.intValue ?? 2
      let text = call.params["offset"] == 0 && attempt < 3 ? "output \(attempt)\n" : ""
      return [
        "data": .string(text), "offset": 9, "eof": .bool(text.isEmpty), "dropped": 0, "encoding": "utf-8",
        "attempt": .int(min(attempt, 2)),
      ]
    }
    let words = ["job", "logs", "j", "--stream", "stdout", "--endpoint", node.endpoint, "--attempt"]
    for (attempt, status, output) in [("1", Int32(0), "output 1\n"), ("2", 0, "output 2\n"), ("3", 1, "")] {
      let tool = try CommandLineTool(words + [attempt])
      try tool.start()
      let outcome = await tool.outcome()
      #expect(outcome.status == status && outcome.output == output, "\(outcome)")
      #expect(outcome.error.contains("no attempt 3 so far") == (status == 1))
    }
    await node.stop()
  }

  @Test("the rest of a job's output comes from the node that reported its end, not from one that hangs")
  func restAfterFailover() async throws {
    let isStreaming = Gate()
    let hung = try await FakeNode { call throws(JSONRPCError) in
      if call.params["stream"] == "stderr" { return .emptyLog }
      if call.method == "job.logs", call.params["offset"] == 0 { return ["data": "a", "offset": 1, "attempt": 1] }
      if call.method == "job.logs" {
        isStreaming.open()
        try? await Task.sleep(for: .seconds(3600))
      }
      await isStreaming.wait()
      throw JSONRPCError(code: ErrorCode.unavailable, message: "unavailable")
    }
    let next = try await FakeNode { call throws(JSONRPCError) in
      await isStreaming.wait()
      if call.params["stream"] == "stderr" { return .emptyLog }
      if call.method == "job.result" { return ["success": "ab"] }
      return ["data": "b", "offset": 2, "eof": true, "attempt": 1]
    }
    let tool = try CommandLineTool(["job", "result", "j", "--endpoint", hung.endpoint, "--endpoint", next.endpoint])
    try tool.start()
    let outcome = await tool.outcome()
    #expect(outcome.status == 0 && outcome.output == "ab", "\(outcome)")
    #expect(hung.calls(of: "job.logs").filter { $0.params["stream"] == "stdout" }.count == 2)
    await hung.stop()
    await next.stop()
  }

  @Test("a wait says when the output of another attempt follows what it has printed")
  func restartedWhileWaiting() async throws {
    let isStreaming = Gate()
    let node = try await FakeNode { call throws(JSONRPCError) in
      if call.params["stream"] == "stderr" { return .emptyLog }
      if call.method == "job.result" {
        await isStreaming.wait()
        return ["success": "whole"]
      }
      if call.params["offset"] == 0, call.params["wait_seconds"] != nil {
        return ["data": "half ", "offset": 5, "attempt": 1]
      }
      isStreaming.open()
      return ["data": "whole", "offset": 5, "eof": true, "attempt": 2]
    }
    let outcome = try await CommandLineTool.run("job", "result", "j", "--endpoint", node.endpoint)
    #expect(outcome.output == "half whole" && outcome.error.contains("started again (attempt 2)"), "\(outcome)")
    await node.stop()
  }

  @Test("all jobs of a runner are followed, those that start later too")
  func runner() async throws {
    let node = try await FakeNode { call throws(JSONRPCError) in
      switch call.method {
      case "jobs.query": return ["jobs": [["id": "first", "attempt": 1, "created_at": "T1"]], "next": nil]
      case "events.list":
        guard let cursor = call.params["after"] else { return ["events": [], "cursor": "1", "gaps": []] }
        // The rest of the time nothing happens.
        if cursor != "1" { try? await Task.sleep(for: .seconds(3600)) }
        let events: [JSON] = ["first", "second"].map { ["event": "job.started", "job": .string($0), "attempt": 1] }
        return ["events": .array(events), "cursor": "2", "gaps": []]
      case "job.logs":
        let isOutput = call.params["stream"] == "stdout" && call.params["offset"] == 0
        let text = isOutput ? "\(call.params["job_id"]?.stringValue ?? "") says\nsomething" : ""
        return [
          "data": .string(text), "offset": .int(Int64(text.utf8.count)), "eof": true, "dropped": 0,
          "encoding": "utf-8", "attempt": 1,
        ]
      default: return .null
      }
    }
    let tool = try CommandLineTool(["job", "logs", "--runner", "r", "--follow", "--endpoint", node.endpoint])
    try tool.start()
    #expect(await eventually { tool.outputSoFar.split(separator: "\n").count == 4 }, "\(tool.errorSoFar)")
    tool.interrupt()
    _ = await tool.outcome()
    #expect(
      Set(tool.outputSoFar.split(separator: "\n")) == [
        "first  first says", "first  something", "second  second says", "second  something",
      ])
    await node.stop()
  }
}
