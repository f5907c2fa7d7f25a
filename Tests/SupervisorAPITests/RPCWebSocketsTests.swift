import Foundation
import HTTPServer
import JSONRPC
import Synchronization
import TLSFixtures
import TestKit
import Testing

@testable import SupervisorAPI

/// JSON-RPC over WebSocket, for a real client (Debian's python3-websockets).
@Suite(
  "JSON-RPC over WebSocket", .timeLimit(.minutes(5)),
  .enabled(if: access("/usr/lib/python3/dist-packages/websockets", F_OK) == 0, "there is no python3-websockets"))
struct RPCWebSocketsTests {
  private static let script =
    #filePath.split(separator: "/").dropLast(2).map { "/\($0)" }.joined() + "/Python/websocket_rpc_checks.py"

  func check(_ name: String, _ address: String) async throws {
    let keys = [Key.admin, Key.user, Key.register]
    let outcome = try await Program.run("/usr/bin/python3", [Self.script, name, "ws://\(address)"] + keys)
    #expect(outcome.status == 0, "\(outcome.output)")
  }

  @Test func `a message that is parsed off the loop is not overtaken by the next`() async throws {
    try await TestNode.run { node in try await check("large_messages", "\(node.endpoint)") }
  }

  @Test func `subscribers hear of pauses, settings and schedules`() async throws {
    try await TestNode.run { node in try await check("steering", "\(node.endpoint)") }
  }

  @Test func `a worker fetches, renews and finishes, and its lease is counted`() async throws {
    try await TestNode.run { node async throws in
      try await check("work", "\(node.endpoint)")
      #expect(
        try await node.exchange("GET", "/metrics").text.contains("hero_work_leases_total{outcome=\"finished\"} 1\n"))
    }
  }

  @Test("a key comes with the connection, by header or subprotocol, or with a call")
  func keys() async throws {
    var options = TestNode.Options()
    options.openMethods = .closed(reason: "the test says so")
    try await TestNode.run(options) { node in try await check("keys", "\(node.endpoint)") }
  }

  @Test("subscriptions tell of events until they or their connection end, and need a WebSocket")
  func subscriptions() async throws {
    let endless = Atomic(0)
    var options = TestNode.Options()
    options.methods = Subscriptions.methods("count", event: "count.event", parameters: ["to"]) {
      (params, _) async throws(JSONRPCError) in
      let last = try params.int("to", in: 0...1_000_000, default: 0)
      let next = Mutex<Int64>(0)
      return { () async throws(JSONRPCError) in
        let number = next.withLock { next in
          next += 1
          return next
        }
        if number <= last { return .int(number) }
        endless.add(1, ordering: .relaxed)
        await Gate().wait()
        endless.subtract(1, ordering: .relaxed)
        return nil
      }
    }
    try await TestNode.run(options) { node in
      try await check("subscriptions", "\(node.endpoint)")
      // Their tasks have ended with the connection.
      #expect(await eventually { endless.load(ordering: .relaxed) == 0 })
      for (method, params) in [("count.subscribe", [1]), ("count.unsubscribe", ["1"])] as [(String, JSON)] {
        let error = try await node.error(method, params)
        #expect(error.code == -32003)
        #expect(error.message.contains("WebSocket"))
      }
      #expect(try await node.exchange("GET", "/ws").status == 426)
    }
  }

  @Test("what happens to jobs and runners is told as it happens, with what a job writes")
  func feeds() async throws {
    try await TestNode.run { node in try await check("feeds", "\(node.endpoint)") }
  }

  @Test("a key that may make one call in a second hears of all events")
  func manyEvents() async throws {
    var options = TestNode.Options()
    options.callsPerSecond = 1
    try await TestNode.run(options) { node in try await check("many_events", "\(node.endpoint)") }
  }

  @Test("who subscribed with a key that is revoked hears no more")
  func revokedKey() async throws {
    try await TestNode.run { node in try await check("revoked_key", "\(node.endpoint)") }
  }

  @Test("a thousand idle connections take at most 20 KiB each")
  func idleConnections() async throws {
    try await NodeProcess.run { node in
      let outcome = try await Program.run(
        "/usr/bin/python3", [Self.script, "idle", "ws://\(node.endpoint)", "\(node.pid)"])
      #expect(outcome.status == 0, "\(outcome.output)")
      print(outcome.output)
    }
  }
}
