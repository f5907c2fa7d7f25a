import HTTPServer
import Logging
import Testing

@testable import SupervisorAPI

struct RequestKeysTests {
  @Test(.timeLimit(.minutes(5))) func `a body may be parsed only if one of its calls has a valid key`() async throws {
    try await TestNode.run { node async throws in
      let authenticator = Authenticator(
        keys: [(.user, "right")], created: KeyDirectory(), guesses: GuessDelay(on: node.loop),
        openMethods: .closed(reason: "test"), logger: .silent)
      let metrics = Metrics(registry: node.registry, methods: ["m"]) { [] }
      let keys = RequestKeys(authenticator: authenticator, metrics: metrics, maximumBatch: 10)
      func isRefused(_ secrets: String...) -> Bool {
        let calls = secrets.map { #"{"jsonrpc":"2.0","id":1,"method":"m","params":{"secret":"\#($0)"}}"# }
        let call = APICall(HTTPRequest(method: .post, target: "/", peer: .user(uid: 0)))
        guard case .refused = keys.judge(Array("[\(calls.joined(separator: ","))]".utf8), call) else { return false }
        return true
      }
      #expect(isRefused() && isRefused("wrong"))
      #expect(!isRefused("wrong", "right"))
    }
  }
}
