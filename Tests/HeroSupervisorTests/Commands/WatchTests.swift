import JSONRPC
import Supervisor
import Synchronization
import TestKit
import Testing

@testable import Commands

@Suite("Lists that are watched", .timeLimit(.minutes(5)))
struct WatchTests {
  private static let members: JSON = [
    ["name": "n1", "state": "alive"], ["name": "n2", "state": "alive", "draining": true],
    ["name": "n3", "state": "failed"],
  ]
  private static func runner(_ node: String, _ queue: String, running: Int64) -> JSON {
    [
      "node": .string(node), "queue": .string(queue), "concurrency": 4, "running": .int(running), "queued": 9,
      "name": "r",
    ]
  }

  @Test("the node with most to do comes first, behind those that are away")
  func load() {
    let runners: JSON = [
      Self.runner("n1", "a", running: 1), Self.runner("n1", "a", running: 0), Self.runner("n2", "b", running: 4),
    ]
    let nodes = NodeLoad.list(members: Self.members, runners: runners, failures: ["n1": 2])
    #expect(nodes.map(\.node) == ["n3", "n2", "n1"] && nodes.map(\.state) == ["failed", "draining", "alive"])
    #expect(nodes[2] == NodeLoad(node: "n1", state: "alive", runners: 2, slots: 8, running: 1, queued: 9, failures: 2))
    let table = NodeLoad.table(nodes + [NodeLoad(node: String(repeating: "n", count: 60), state: "draining")])
    #expect(table.contains("4 nodes, 5 running, 18 queued, 2 failed in the last minute"))
    #expect(table.split(separator: "\n").allSatisfy { $0.count <= 80 }, "\(table)")
  }

  @Test("a failure counts for a minute")
  func failures() {
    var failures = RecentFailures()
    func event(_ kind: String, _ second: Int) -> JSON {
      ["event": .string(kind), "node": "n1", "at": .string("2026-12-21T03:00:\(second).000Z")]
    }
    failures.add([event("job.failed", 10), event("job.completed", 20), event("job.timeout", 30)])
    // As after a failed poll.
    failures.add([event("job.timeout", 30)])
    let end = Timestamp(rfc3339: "2026-12-21T03:01:10.000Z")!
    #expect(failures.count(now: Timestamp(milliseconds: end.milliseconds - 1)) == ["n1": 2])
    #expect(failures.count(now: end) == ["n1": 1])
  }

  @Test("are drawn again when something happens, and give the terminal back")
  func watching() async throws {
    final class Runner: Sendable { let isRunning = Atomic(false) }
    let (hasStarted, runner) = (Gate(), Runner())
    let node = try await FakeNode { call throws(JSONRPCError) in
      switch call.method {
      case "events.list":
        if call.params["after"] == "1" {
          await hasStarted.wait()
        } else if call.params["after"] != nil {
          try? await Task.sleep(for: .seconds(2))
        }
        return ["events": [], "cursor": call.params["after"] == nil ? "1" : "2", "gaps": []]
      default: return [["name": "default", "state": runner.isRunning.load(ordering: .relaxed) ? "running" : "stopped"]]
      }
    }
    let terminal = try PseudoTerminal()
    let tool = try CommandLineTool(
      ["runner", "list", "--watch", "--endpoint", node.endpoint], terminal: terminal.slave, writesTerminal: true)
    try tool.start()
    #expect(await terminal.reads("default  \u{1B}[33mstopped\u{1B}[0m"))
    runner.isRunning.store(true, ordering: .relaxed)
    hasStarted.open()
    #expect(await terminal.reads("default  \u{1B}[32mrunning\u{1B}[0m"))
    tool.interrupt()
    #expect(await tool.outcome().status == 130)
    terminal.drain()
    #expect(terminal.text.hasPrefix("\u{1B}[?1049h") && terminal.text.hasSuffix("\u{1B}[?25h\u{1B}[?1049l"))
    let script = try await CommandLineTool.run("runner", "list", "--watch", "--endpoint", node.endpoint)
    #expect(script.status == 2 && script.error.contains("standard output to be a terminal"))
    await node.stop()
  }

  @Test("states are coloured on a terminal only, and not where NO_COLOR is set", arguments: ["", "1"])
  func colours(noColour: String) async throws {
    let node = try await FakeNode { _ throws(JSONRPCError) in [["name": "default", "state": "stopped"]] }
    let terminal = try PseudoTerminal()
    let words = ["runner", "list", "--endpoint", node.endpoint]
    let tool = try CommandLineTool(
      words, environment: ["NO_COLOR": noColour], terminal: terminal.slave, writesTerminal: true)
    try tool.start()
    let state = noColour.isEmpty ? "\u{1B}[33mstopped\u{1B}[0m" : "stopped"
    #expect(await terminal.reads("default  \(state)"))
    #expect(await tool.outcome().status == 0)
    let script = try CommandLineTool(words)
    try script.start()
    #expect(await script.outcome().output.contains("default  stopped\n"))
    await node.stop()
  }
}
