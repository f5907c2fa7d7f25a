import JSONRPC
import Testing

/// Responses say what they leave out.
@Suite(.timeLimit(.minutes(5))) struct LargeJobTests {
  @Test func `a job tells whether its output was cut, and which fields did not fit`() async throws {
    var options = TestNode.Options()
    (options.maxOutputBytes, options.maxResponseBytes) = (100_000, 50_000)
    try await TestNode.run(options) { node async throws in
      for (lines, isCut, isOmitted) in [(10, false, false), (15_000, false, true), (50_000, true, true)] {
        try await node.start(job("j\(lines)", "seq \(lines)"))
        try await node.expect("j\(lines)", becomes: "completed")
        let found = try await node.call("job.get", [.string("j\(lines)")])
        #expect(found["truncated"] == .bool(isCut))
        #expect(found["omitted"]?.text == (isOmitted ? #"["result"]"# : nil))
        #expect((found["result"] == nil) == isOmitted)
      }
    }
  }

  @Test func `the error of a truncated result omits output that exceeds the response limit`() async throws {
    var options = TestNode.Options()
    (options.maxOutputBytes, options.maxResponseBytes) = (100_000, 50_000)
    try await TestNode.run(options) { node async throws in
      let error = try await failure { try await node.run(job("j", "seq 50000")) }
      #expect(error.data["cause"] == "output_truncated" && error.data["output"] == Optional.none)
    }
  }

  @Test func `a query without a view has full jobs if the whole page fits, and else summaries`() async throws {
    var options = TestNode.Options()
    options.maxResponseBytes = 1_000_000
    let payload = String(repeating: "x", count: 100_000)
    try await TestNode.run(options) { node async throws in
      for index in 0..<6 { _ = try await node.run(job("j\(index)", payload, executor: "echo")) }
      func shape(_ page: JSON) -> String {
        let jobs = page["jobs"]?.arrayValue ?? []
        let full = jobs.filter { $0["payload"] == .string(payload) && $0["result"] != nil && $0["env_vars"] != nil }
        return "\(page["view"]?.stringValue ?? "") \(full.count) \(jobs.compactMap { $0["id"]?.stringValue }.joined())"
      }
      let first = try await node.call("jobs.query", ["limit": 4])
      #expect(shape(first) == "full 4 j5j4j3j2")
      #expect(shape(try await node.call("jobs.query", ["cursor": first["next"] ?? .null])) == "full 2 j1j0")
      #expect(shape(try await node.call("jobs.query", ["limit": 5])) == "summary 0 j5j4j3j2j1")
      #expect(shape(try await node.call("jobs.query", ["limit": 1, "view": "summary"])) == "summary 0 j5")
    }
  }
}
