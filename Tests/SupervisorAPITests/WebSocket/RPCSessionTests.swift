import Foundation
import HTTPServer
import TestKit
import Testing

@testable import SupervisorAPI

@Suite(
  .timeLimit(.minutes(5)),
  .enabled(if: access("/usr/lib/python3/dist-packages/websockets", F_OK) == 0, "there is no python3-websockets"))
struct RPCSessionTests {
  @Test(
    "calls are answered as over HTTP, each for itself",
    arguments: ["calls", "concurrent_calls", "too_many_calls", "long_list", "not_text", "foreign_page"])
  func calls(name: String) async throws {
    var options = TestNode.Options()
    options.runners = [runner("r", queue: "q", concurrency: 100)]
    try await TestNode.run(options) { node in
      try await RPCWebSocketsTests().check(name, "\(node.endpoint)")
      #expect(await eventually { await node.server.statistics.webSockets == 0 })
      #expect(await node.server.statistics.answerBudget.authenticated == 0)
    }
  }
}
