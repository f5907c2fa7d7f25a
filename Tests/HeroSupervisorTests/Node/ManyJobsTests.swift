import JSONRPC
import Supervisor
import Terminal
import TestKit
import Testing

@testable import Commands

@Suite("Commands for many jobs", .timeLimit(.minutes(5)))
struct ManyJobsTests {
  /// A node with the jobs `running-1`, `queued-1`, `queued-2` … by state; it refuses to stop some.
  private func node(
    _ jobs: [String: Int], refusing refusals: [String: JSONRPCError] = [:], unreachable: String? = nil
  ) async throws -> FakeNode {
    try await FakeNode(unreachable: unreachable) { call throws(JSONRPCError) in
      if let id = call.params["job_id"]?.stringValue {
        if let refusal = refusals[id] { throw refusal }
        return call.method == "job.get" ? ["id": .string(id), "runner": "r", "status": "failed"] : .null
      }
      if let plan = call.params["plan"]?.arrayValue {
        let ids = plan.compactMap { $0["id"]?.stringValue }
        return ["refused": .array(ids.compactMap { id in refusals[id].map { ["id": .string(id), "error": $0.json] } })]
      }
      // Pages of two.
      let status = call.params["status"]?.stringValue ?? ""
      let start = Int(call.params["cursor"]?.stringValue ?? "1") ?? 1
      let end = min(start + 1, jobs[status, default: 0])
      let page = start > end ? [] : (start...end).map { JSON.string("\(status)-\($0)") }
      return [
        "jobs": .array(page.map { ["id": $0, "runner": "r", "status": .string(status)] }),
        "next": end < jobs[status, default: 0] ? .string("\(end + 1)") : .null,
      ]
    }
  }

  @Test("do it to all that match, those that wait first, and sum up")
  func all() async throws {
    let node = try await node(["queued": 3, "running": 1, "failed": 5])
    let stop = try await CommandLineTool.run(
      "job", "stop", "--runner", "r", "--older-than", "1h", "--all", "--endpoint", node.endpoint)
    #expect(stop.status == 0)
    #expect(stop.output == "stopped queued-1\nstopped queued-2\nstopped queued-3\nstopped running-1\n")
    #expect(stop.error == "stopped 4 jobs\n")
    let queries = node.calls.filter { $0.method == "jobs.query" }
    #expect(queries.allSatisfy { $0.params["runner"] == "r" && $0.params["created_before"]?.stringValue != nil })
    let stops = node.calls.filter { $0.method.hasSuffix(".stop") && $0.params["dry_run"] != true }
    #expect(stops.map(\.method) == ["jobs.stop", "job.stop"] && stops[0].params["plan"]?.arrayValue?.count == 3)
    let none = try await CommandLineTool.run(
      "job", "delete", "--status", "completed", "--all", "--endpoint", node.endpoint)
    #expect(none.status == 0 && none.output == "" && none.error == "no job matches\n")
    await node.stop()
  }

  @Test("say so if the only matching job has changed meanwhile")
  func onlyJobChanged() async throws {
    let node = try await node(["queued": 1], refusing: ["queued-1": .notFound("job", "queued-1")])
    let stop = try await CommandLineTool.run("job", "stop", "--status", "queued", "--all", "--endpoint", node.endpoint)
    #expect(stop.status == 0 && stop.output == "")
    #expect(stop.error == "skipped the matching job because its status changed\n")
    await node.stop()
  }

  @Test("show what would be done, and do nothing")
  func dryRun() async throws {
    let node = try await node(["failed": 1, "timeout": 1])
    let filtered = try await CommandLineTool.run("job", "retry", "-r", "r", "--dry-run", "--endpoint", node.endpoint)
    #expect(filtered.output == "JOB        RUNNER  STATUS\nfailed-1   r       failed\ntimeout-1  r       timeout\n")
    let named = try await CommandLineTool.run("job", "delete", "a", "b", "--dry-run", "--endpoint", node.endpoint)
    #expect(named.output == "JOB  RUNNER  STATUS\na    r       failed\nb    r       failed\n")
    let changes = node.calls.filter { $0.params["dry_run"] != true }
    #expect(Set(changes.map(\.method)) == ["jobs.query", "job.get"])
    await node.stop()
  }

  @Test("tell a job that changed meanwhile from one that was refused")
  func refusals() async throws {
    let refusals: [String: JSONRPCError] = [
      "queued-2": .notFound("job", "queued-2"), "queued-4": .unauthorized("not with this key"),
    ]
    let node = try await node(["queued": 5], refusing: refusals)
    let stop = try await CommandLineTool.run("job", "stop", "--status", "queued", "--all", "--endpoint", node.endpoint)
    #expect(stop.status == 4 && stop.output == "stopped queued-1\nstopped queued-3\nstopped queued-5\n")
    #expect(stop.error.contains("stopped 3 of 5 jobs; skipped 1 whose status changed\n"))
    #expect(stop.error.hasSuffix("hero-supervisor: could not stop 1 of 5 jobs\n"))
    // Named by the user, it is an error.
    let named = try await CommandLineTool.run("job", "stop", "queued-2", "--endpoint", node.endpoint)
    #expect(named.status == 4)
    await node.stop()
  }

  @Test("fail when a node that may have such jobs cannot be asked")
  func missingNode() async throws {
    let node = try await node(["queued": 1], unreachable: "n3")
    let stop = try await CommandLineTool.run("job", "stop", "-r", "r", "--all", "--endpoint", node.endpoint)
    #expect(stop.status == 1 && stop.output == "stopped queued-1\n")
    #expect(stop.error.contains("warning: n3 cannot be reached; its jobs were skipped\n"))
    await node.stop()
  }

  @Test("ask on a terminal, and refuse where nobody can be asked")
  func question() async throws {
    let node = try await node(["queued": 2])
    let words = ["job", "stop", "--runner", "r", "--endpoint", node.endpoint]
    let refused = try CommandLineTool(words)
    try refused.start()
    let outcome = await refused.outcome()
    #expect(outcome.status == 2 && outcome.error.contains("use --all to stop them without confirmation"), "\(outcome)")
    #expect(node.calls.isEmpty)
    for (answer, status) in [("n\n", Int32(1)), ("y\n", 0)] {
      let terminal = try PseudoTerminal()
      let tool = try CommandLineTool(words, terminal: terminal.slave, readsTerminal: true)
      try tool.start()
      #expect(await terminal.reads("stop 2 jobs? [y/N] "))
      terminal.type(answer)
      let outcome = await tool.outcome()
      #expect(outcome.status == status)
      #expect(outcome.output == (status == 0 ? "stopped queued-1\nstopped queued-2\n" : ""))
    }
    await node.stop()
  }

  @Test(
    "refuse a selection that says too little or too much",
    arguments: [
      ["stop"], ["delete", "--all"], ["stop", "a", "--all"], ["retry", "a", "--runner", "r"],
      ["stop", "--status", "failed", "--all"], ["delete", "--status", "running", "--all"],
      ["retry", "--older-than", "soon", "--all"],
    ])
  func usage(arguments: [String]) async throws {
    let tool = try CommandLineTool(["job"] + arguments)
    try tool.start()
    #expect(await tool.outcome().status == 2)
  }

  @Test("a filter is what jobs.query takes")
  func filter() async throws {
    let filter = try await JobList.asyncParse(["--caller", "c", "--context-id", "x", "--older-than", "1m30s"]).filter
    let members = filter.query(in: JobFilter.Window(), now: Timestamp(milliseconds: 90_000))
    #expect(
      JSON.object(members) == ["caller_id": "c", "context_id": "x", "created_before": "1970-01-01T00:00:00.000Z"])
    #expect(try await JobList.asyncParse([]).filter.isEmpty)
  }
}
