import JSONRPC
import TestKit
import Testing

/// A queue that is longer than what a node keeps of it in memory.
@Suite("A long queue", .timeLimit(.minutes(10)))
struct LongQueueTests {
  /// Returns the jobs that have started since a cursor of the event log, in order.
  private func started(at node: TestNode, after start: JSON) async throws -> [String] {
    var (ids, cursor) = ([String](), start)
    while true {
      let page = try await node.call("events.list", ["params": ["after": cursor, "kinds": ["job.started"]]])
      guard let events = page["events"]?.arrayValue, !events.isEmpty else { return ids }
      ids += events.compactMap { $0["job"]?.stringValue }
      cursor = try #require(page["cursor"])
    }
  }

  @Test func `ten thousand jobs with all their fields are one call`() async throws {
    try await TestNode.run { node async throws in
      let jobs = (0..<10_000).map { job("j\($0)", executor: "echo") }
      // Not by the client library, which gives up after 15 s: a debug build on a busy machine takes longer.
      let params: JSON = ["secret": .string(Key.user), "jobs": .array(jobs), "start": false]
      let request = #"{"jsonrpc":"2.0","id":1,"method":"jobs.submit","params":\#(params.text)}"#
      let answers = try #require(try await node.post(request).json()["result"])
      #expect(answers.arrayValue?.count { $0["error"] == nil } == 10_000)
    }
  }

  @Test func `thousands of jobs wait in their order, also over a restart, and each starts once`() async throws {
    let directory = TemporaryDirectory()
    var options = TestNode.Options()
    options.database = "\(directory.path)/jobs.db"
    let ids = (0..<3000).map { "j\($0)" }
    func queued(_ node: TestNode) async throws -> JSON? { try await node.call("get_runner_status", ["r"])["queued"] }

    try await TestNode.run(options) { node async throws in
      _ = try await node.call("stop_runner", ["secret": .string(Key.register), "actor_id": "r"])
      for part in [ids[..<1000], ids[1000...]] {
        let jobs = part.map { job($0, executor: "echo") }
        let answers = try await node.call("jobs.submit", ["secret": .string(Key.user), "jobs": .array(jobs)])
        #expect(answers.arrayValue?.allSatisfy { $0["error"] == nil } == true)
      }
      #expect(try await queued(node) == 3000)
      // One that is not in memory.
      _ = try await node.call("job.stop", ["secret": .string(Key.user), "job_id": "j2800"])
      #expect(try await queued(node) == 2999)
    }
    try await TestNode.run(options) { node async throws in
      #expect(try await queued(node) == 2999)
      let cursor = try #require(try await node.call("events.list")["cursor"])
      _ = try await node.call("start_runner", ["secret": .string(Key.register), "actor_id": "r"])
      // Each job takes a commit, so on a busy disk all of them take longer than one wait allows.
      for number in stride(from: 499, through: 2999, by: 500) {
        try await node.expect("j\(number)", becomes: "completed")
      }
      #expect(try await started(at: node, after: cursor) == ids.filter { $0 != "j2800" })
      #expect(try await queued(node) == 0)
    }
  }

  @Test func `thousands of jobs that one end releases start in their order`() async throws {
    try await TestNode.run { node async throws in
      let ids = (0..<2400).map { "j\($0)" }
      for part in stride(from: 0, to: ids.count, by: 800) {
        let jobs = ids[part..<part + 800].map { job($0, executor: "echo").with("after", value: ["setup"]) }
        _ = try await node.call("jobs.submit", ["secret": .string(Key.user), "jobs": .array(jobs)])
      }
      let cursor = try #require(try await node.call("events.list")["cursor"])
      _ = try await node.run(job("setup", executor: "echo"))
      for number in stride(from: 399, to: ids.count, by: 400) {
        try await node.expect(ids[number], becomes: "completed")
      }
      let order = try await started(at: node, after: cursor)
      let misplaced = zip(order, ["setup"] + ids).filter { $0 != $1 }.prefix(5).map { "\($0) instead of \($1)" }
      #expect(misplaced == [] && order.count == ids.count + 1, "\(order.count) starts: \(misplaced)")
    }
  }

  @Test func `jobs behind thousands of blocked ones are released and failed, also after a restart`()
    async throws
  {
    var options = TestNode.Options()
    let directory = TemporaryDirectory()
    options.database = "\(directory.path)/jobs.db"
    func submit(_ jobs: [JSON], to node: TestNode) async throws {
      let answers = try await node.call("jobs.submit", ["secret": .string(Key.user), "jobs": .array(jobs)])
      #expect(answers.arrayValue?.allSatisfy { $0["error"] == nil } == true)
    }
    func echo(_ id: String, after: JSON) -> JSON { job(id, executor: "echo").with("after", value: after) }
    try await TestNode.run(options) { node async throws in
      for part in stride(from: 0, to: 2400, by: 800) {
        try await submit((part..<part + 800).map { echo("j\($0)", after: ["never"]) }, to: node)
      }
      // Each link precedes the one that it waits for.
      let chain = (1...20).reversed().map { echo("link\($0)", after: [.string("link\($0 - 1)")]) }
      try await submit(
        chain + [echo("doomed", after: ["never", "bad"]), echo("half", after: ["link0", "never"])], to: node)
    }
    try await TestNode.run(options) { node async throws in
      #expect(try await node.call("get_runner_status", ["r"])["queued"] == 2422)
      let missing = #"waiting for job "never", which does not exist"#
      func reason() async throws -> String? { try await node.call("job.get", ["half"])["waiting"]?.stringValue }
      #expect(try await eventually { try await reason() == missing + ", and for link0" })
      _ = try await node.run(job("link0", executor: "echo"))
      try await node.expect("link20", becomes: "completed")
      #expect(try await reason() == missing)

      // Only a sweep finds the end of a dependency that is not the first.
      try await submit([echo("bad", after: ["never"]).with("start_before", value: "2001-01-01T00:00:00Z")], to: node)
      try await node.expect("doomed", becomes: "failed")

      try await submit([echo("late", after: ["link20"])], to: node)
      try await node.expect("late", becomes: "completed")
      #expect(try await node.call("get_runner_status", ["r"])["queued"] == 2401)
    }
  }

  @Test func `delayed and urgent jobs that are only in the store start in their order`() async throws {
    var options = TestNode.Options()
    let directory = TemporaryDirectory()
    options.database = "\(directory.path)/jobs.db"
    let user: JSON = .string(Key.user)
    func submit(_ numbers: Range<Int>, at time: JSON, to node: TestNode) async throws {
      for part in stride(from: numbers.lowerBound, to: numbers.upperBound, by: 700) {
        let jobs = (part..<part + 700).map { number -> JSON in
          let fields: [(key: String, value: JSON)] = [("run_at", time), ("priority", .int(Int64(number % 3)))]
          return .object(JSONObject(members: job("j\(number)", executor: "echo").objectValue!.members + fields))
        }
        let answers = try await node.call("jobs.submit", ["secret": user, "jobs": .array(jobs)])
        #expect(answers.arrayValue?.allSatisfy { $0["error"] == nil } == true)
      }
    }
    try await TestNode.run(options) { node async throws in
      _ = try await node.call("stop_runner", ["secret": .string(Key.register), "actor_id": "r"])
      try await submit(0..<2100, at: "2099-01-01T00:00:00Z", to: node)
      try await submit(2100..<4200, at: "2001-01-01T00:00:00Z", to: node)
      #expect(try await node.call("get_runner_status", ["r"])["queued"] == 4200)
    }
    try await TestNode.run(options) { node async throws in
      // It is not in memory, and goes first once its delay is lifted.
      _ = try await node.call("job.start", ["secret": user, "job_id": "j2000", "now": true])
      let cursor = try #require(try await node.call("events.list")["cursor"])
      _ = try await node.call("start_runner", ["secret": .string(Key.register), "actor_id": "r"])
      try await node.expect("j2150", becomes: "completed")
      let page = try await node.call("events.list", ["params": ["after": cursor, "kinds": ["job.started"]]])
      let started = try #require(page["events"]?.arrayValue).compactMap { $0["job"]?.stringValue }
      #expect(Array(started.prefix(4)) == ["j2000", "j2102", "j2105", "j2108"])
    }
  }
}
