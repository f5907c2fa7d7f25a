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

  @Test("a proxy that lost the node leaves open what was done; another status of HTTP is a refusal")
  func proxies() {
    for (status, exit) in [(502, ExitStatus.unreachable), (504, .unreachable), (503, .refused), (404, .refused)] {
      let error = ClientError.httpStatus(endpoint: Endpoint(host: "n1"), status: status, reason: "")
      let failure = CommandFailure(error, calling: "job.stop", endpoints: ["n1"], hasKey: true)
      #expect(failure.status == exit && failure.hints.isEmpty == (exit == .refused), "\(status)")
    }
  }
}
