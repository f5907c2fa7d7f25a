import HTTPServer
import JSONRPC
import SupervisorClient
import Synchronization
import Testing

/// What a client with the default limits waits for.
@Suite(.timeLimit(.minutes(5))) struct PatienceTests {
  private final class Count: Sendable {
    private let number = Atomic(0)
    var value: Int { number.load(ordering: .relaxed) }
    @discardableResult func next() -> Int { number.add(1, ordering: .relaxed).newValue }
  }

  private static func unavailable(_ request: HTTPRequest, cause: String) -> HTTPResponse {
    let id = (try? JSON.parse(request.body))?["id"] ?? .null
    let error: JSON = ["code": -32009, "message": "Try again later", "data": ["cause": .string(cause)]]
    let answer: JSON = ["jsonrpc": "2.0", "id": id, "error": error]
    return .json(answer.serialized())
  }

  @Test func `even the first call outlasts an outage that a node reports`() async throws {
    let calls = Count()
    try await ClientFixture.run { request in
      calls.next() < 3 ? Self.unavailable(request, cause: "unavailable") : reply(request) { _ in "served" }
    } _: { fixture async throws in
      let client = SupervisorClient(endpoints: [fixture.endpoint], loop: fixture.loop)
      #expect(try await client.call("job.status") == "served")
      await client.close()
    }
  }

  @Test(arguments: [("job.status", "caller_limit"), ("job.stop", "unavailable")])
  func `a lasting refusal and an unsafe call are not repeated`(method: String, cause: String) async throws {
    let calls = Count()
    try await ClientFixture.run { request in
      calls.next()
      return Self.unavailable(request, cause: cause)
    } _: { fixture async throws in
      let client = SupervisorClient(endpoints: [fixture.endpoint], loop: fixture.loop)
      _ = try await failure { try await client.call(method) }
      #expect(calls.value == 1)
      await client.close()
    }
  }

  @Test func `a refused connection is repeated only after a node has responded`() async throws {
    try await ClientFixture.run { request in
      reply(request) { _ in "served" }
    } _: { fixture async throws in
      let retries = Count()
      var limits = SupervisorClient.Limits()
      limits.patience = .milliseconds(300)
      limits.retries.onRetry = { _ in retries.next() }
      let mistyped = SupervisorClient(
        endpoints: [try await fixture.closedEndpoint()], loop: fixture.loop, limits: limits)
      _ = try await failure { try await mistyped.call("job.status") }
      #expect(retries.value == 0)
      await mistyped.close()

      let client = SupervisorClient(endpoints: [fixture.endpoint], loop: fixture.loop, limits: limits)
      _ = try await client.call("job.status")
      await fixture.server.shutdown(grace: .zero)
      _ = try await failure { try await client.call("job.status") }
      #expect(retries.value > 0)
      await client.close()
    }
  }

  @Test func `typed calls ask for the defaults, and for a partial result only on request`() async throws {
    try await ClientFixture.run { request in
      reply(request) { call in
        let flags = ["defaults", "allow_partial"].filter { call["params"]?[$0] == true }.joined(separator: " ")
        return call["method"] == "jobs.create" ? .string(flags) : ["success": .string(flags)]
      }
    } _: { fixture async throws in
      let client = fixture.client()
      #expect(try await client.create(.init("true")) == "defaults")
      #expect(try await client.run(.init("true")) == .success("defaults"))
      #expect(try await client.run(.init("true"), allowPartial: true) == .success("defaults allow_partial"))
      #expect(try await client.result(ofJob: "j") == .success(""))
      #expect(try await client.result(ofJob: "j", allowPartial: true) == .success("allow_partial"))
      await client.close()
    }
  }
}
