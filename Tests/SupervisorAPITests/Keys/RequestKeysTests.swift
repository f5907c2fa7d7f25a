import EventLoop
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
      let keys = RequestKeys(
        authenticator: authenticator, metrics: metrics, maximumBatch: 10, scanning: SerialWork(on: node.loop))
      func isRefused(_ secrets: String...) async -> Bool {
        let calls = secrets.map { #"{"jsonrpc":"2.0","id":1,"method":"m","params":{"secret":"\#($0)"}}"# }
        let call = APICall(HTTPRequest(method: .post, target: "/", peer: .user(uid: 0)))
        guard case .refused = await keys.judge(Array("[\(calls.joined(separator: ","))]".utf8), call) else {
          return false
        }
        return true
      }
      #expect(await isRefused())
      #expect(await isRefused("wrong"))
      #expect(await !isRefused("wrong", "right"))
    }
  }

  @Test(.timeLimit(.minutes(5))) func `a large body is searched for its key on another thread`() async throws {
    try await TestNode.run { node async throws in
      let authenticator = Authenticator(
        keys: [(.user, "right")], created: KeyDirectory(), guesses: GuessDelay(on: node.loop),
        openMethods: .closed(reason: "test"), logger: .silent)
      let (metrics, scanning) = (Metrics(registry: node.registry, methods: ["m"]) { [] }, SerialWork(on: node.loop))
      let keys = RequestKeys(authenticator: authenticator, metrics: metrics, maximumBatch: 10, scanning: scanning)
      let body = #"{"params":{"padding":"\#(String(repeating: "x", count: 300_000))","secret":"right"}}"#
      let (judgement, offloaded) = await Task(executorPreference: node.loop) {
        // This task runs as soon as the judge suspends, and before the loop can learn that the scan has ended.
        let count = Task(executorPreference: node.loop) { scanning.count }
        let call = APICall(HTTPRequest(method: .post, target: "/", peer: .user(uid: 0)))
        let judgement = await keys.judge(Array(body.utf8), call)
        let offloaded = await count.value
        return (judgement, offloaded)
      }.value
      guard case .hasValidKey = judgement else {
        Issue.record("the key was not found")
        return
      }
      #expect(offloaded == 1)
    }
  }
}
