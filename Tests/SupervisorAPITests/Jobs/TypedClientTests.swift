import JSONRPC
import Supervisor
import SupervisorClient
import Testing

/// It imports `Supervisor` too, whose types have the same names as the client's.
@Suite(.timeLimit(.minutes(5))) struct TypedClientTests {
  private func withClient(_ body: (SupervisorClient) async throws -> Void) async throws {
    try await TestNode.run { node async throws in
      let client = try SupervisorClient(["\(node.endpoint)"], key: Key.admin, limits: .patient)
      do { try await body(client) } catch {
        await client.close()
        throw error
      }
      await client.close()
    }
  }

  @Test func `a job goes through its life by typed calls`() async throws {
    try await withClient { client in
      let job = SupervisorClient.Job(
        "echo $WORD", id: "a", runner: "r", timeout: .seconds(90), environment: ["WORD": "größe"], contextID: "c")
      #expect(try await client.create(job) == "a")
      #expect(try await client.status(ofJob: "a").status == .created)
      #expect(try await client.jobs() == [job])
      try await client.start(job: "a")
      #expect(try await client.result(ofJob: "a") == .success("größe\n"))
      let summary = try await client.status(ofJob: "a")
      #expect(summary.status.isFinal && summary.completedAt != nil)
      try await client.delete(job: "a")

      let failure = try await client.run(.init("exit 3", id: "b", runner: "r"))
      #expect(throws: SupervisorClient.JobFailure.self) { try failure.get() }
      let id = try await client.submit(.init("sleep 600", runner: "r", options: ["priority": 5]))
      #expect(try await client.call("job.get", [.string(id)])["priority"] == 5)
      try await client.stop(job: id)
      let stopped = try await client.result(ofJob: id)
      let error = #expect(throws: SupervisorClient.JobFailure.self) { try stopped.get() }
      #expect(error?.message == "stopped")

      let outcomes = try await client.submit([.init("true", id: "c", runner: "r"), .init("true", runner: "none")])
      #expect(try outcomes[0].get() == "c")
      guard case .failure(.rpc(ErrorCode.notFound, _, _)) = outcomes[1] else {
        throw Unexpected(outcome: "\(outcomes)")
      }
    }
  }

  private struct Unexpected: Error { let outcome: String }

  @Test func `runners are managed by typed calls`() async throws {
    try await withClient { client in
      try await client.register(runner: "x")
      #expect(try await client.runners() == ["r", "x"])
      try await client.stop(runner: "x")
      #expect(try await client.runnerStates() == ["r": .running, "x": .stopped])
      try await client.start(runner: "x")
      let status = try await client.status(ofRunner: "x")
      #expect((status.queue, status.state, status.queued) == ("x", .running, 0))
      #expect(try await client.stopAllRunners().isEmpty)
      #expect(try await client.runnerStatuses().map(\.state) == [.stopped, .stopped])
      #expect(try await client.startAllRunners().isEmpty)
      try await client.remove(runner: "x")
      #expect(try await client.runners() == ["r"])
      #expect(try await client.discover()["openrpc"] != nil)
    }
  }

  @Test func `a log is followed through all attempts, with bytes that are no text`() async throws {
    try await withClient { client in
      let retry: JSONObject = ["max_attempts": 2, "retry_on": ["failed"], "backoff": ["seconds": 0.01]]
      let payload = #"printf 'one\n'; sleep 0.3; printf '\377two'; echo oops >&2; exit 1"#
      let id = try await client.submit(.init(payload, runner: "r", options: retry))
      var bytes: [Int: [UInt8]] = [:]
      for try await chunk in client.log(ofJob: id) { bytes[chunk.attempt, default: []] += chunk.bytes }
      #expect(bytes[2] == Array("one\n".utf8) + [0xFF] + Array("two".utf8))
      #expect(try await client.log(ofJob: id, .stderr).reduce("") { $0 + $1.text } == "oops\n")
      await #expect(throws: ClientError.self) { for try await _ in client.log(ofJob: "none") {} }
    }
  }

  @Test func `a client needs an endpoint`() {
    #expect(throws: EndpointError.self) { try SupervisorClient([]) }
  }
}
