import Foundation
import TLSFixtures
import TestKit
import Testing

/// The node for clients of others, from PyPI.
@Suite("Clients of others", .timeLimit(.minutes(5)))
struct ForeignClientTests {
  private static let root = #filePath.split(separator: "/").dropLast(3).map { "/\($0)" }.joined()
  private static let python = "\(root)/.build/pypi/bin/python"

  @Test(
    "can call it as they come, and make a client of its openrpc.json",
    .enabled(if: access(python, X_OK) == 0, "they are not here; scripts/pypi installs them"),
    arguments: ["jsonrpclib_pelix", "jsonrpc_requests", "openrpcclientgenerator"])
  func calls(client: String) async throws {
    var options = TestNode.Options()
    options.runners = []
    try await TestNode.run(options) { node in
      let outcome = try await Program.run(
        Self.python, ["\(Self.root)/Tests/Python/foreign_clients.py", client, "http://\(node.endpoint)/", Key.admin])
      #expect(outcome.status == 0, "\(outcome.output)")
    }
  }
}
