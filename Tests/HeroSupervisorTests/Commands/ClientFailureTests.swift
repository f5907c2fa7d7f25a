import JSONRPC
import SupervisorClient
import Terminal
import Testing

@testable import Commands

struct ClientFailureTests {
  @Test(
    "the hint for something that does not exist lists things of its kind", arguments: ["schedule", "runner", "key"])
  func notFound(kind: String) {
    let error = ClientError.rpc(
      code: ErrorCode.notFound, message: "", data: .object(JSONObject(members: [(kind, "x")])))
    let failure = CommandFailure(error, calling: "any", endpoints: ["n1"], hasKey: true)
    #expect(failure.hints.last == "`hero-supervisor \(kind) list` shows the existing \(kind)s")
  }

  private static let olderHint = "\n  the node may be older than this program\n"

  /// The commands that reword a node's errors, and one that does not.
  private static let commands = [
    ["status"], ["rpc", "any"], ["apply", "-f", "hero.yaml"], ["job", "submit", "-r", "r", "true"],
    ["job", "run", "--template", "t"], ["webhook", "create", "w", "--url", "https://hooks.invalid"],
  ]

  private func error(of words: [String], refusedWith refusal: JSONRPCError) async throws -> String {
    let node = try await FakeNode { _ throws(JSONRPCError) in throw refusal }
    let tool = try CommandLineTool(words, environment: ["HERO_ENDPOINTS": node.endpoint])
    tool.write("name: shop\nrunners: {r: {concurrency: 1}}\n", to: "hero.yaml")
    try tool.start()
    let outcome = await tool.outcome()
    await node.stop()
    #expect(outcome.status != 0 && !node.calls.isEmpty, "\(outcome)")
    return outcome.error
  }

  @Test("only an unknown method or parameter suggests an older node", .timeLimit(.minutes(5)), arguments: commands)
  func olderNode(words: [String]) async throws {
    #expect(try await error(of: words, refusedWith: .methodNotFound("any")).contains(Self.olderHint))
    let invalid = JSONRPCError.invalidParams(field: "params.name", expected: "one of a, b")
    #expect(try await !error(of: words, refusedWith: invalid).contains(Self.olderHint))
    let unknown = invalid.adding(cause: "unknown_parameter")
    #expect(try await error(of: words, refusedWith: unknown).contains(Self.olderHint))
  }

  @Test("a proxy that lost the node leaves open what was done; another status of HTTP is a refusal")
  func proxies() {
    for (status, exit) in [(502, ExitStatus.unreachable), (504, .unreachable), (503, .refused), (404, .refused)] {
      let error = ClientError.httpStatus(endpoint: Endpoint(host: "n1"), status: status, reason: "")
      let failure = CommandFailure(error, calling: "job.stop", endpoints: ["n1"], hasKey: true)
      #expect(failure.status == exit && failure.hints.isEmpty == (exit == .refused), "\(status)")
    }
  }
}
