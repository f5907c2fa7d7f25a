import JSONRPC
import PostgresServer
import SupervisorClient
import Synchronization
import Testing

/// What happens to jobs, as a client follows it over a whole cluster.
@Suite("Events of a cluster", .serialized, .timeLimit(.minutes(5)))
struct ClusterEventTests {
  private let names = ["n1", "n2", "n3"]

  @Test(
    "who goes from node to node hears of each step once, also of a node that was killed meanwhile",
    arguments: [false, true])
  func failover(sharesStore: Bool) async throws {
    if sharesStore, !PostgresServer.isInstalled { return print("not tried with PostgreSQL, which is not installed") }
    let store = try ClusterScene.store(isShared: sharesStore)
    try await ClusterScene.run(store: store) { scene async throws in
      try await scene.start(names)
      for name in names { try await scene.register("at-\(name)", at: name) }
      var cursor = try #require(try await scene.call("n1", "events.list")["cursor"])
      let isDone = Atomic(false)
      let work = Task { () throws -> Duration in
        defer { isDone.store(true, ordering: .relaxed) }
        let start = ContinuousClock.now
        for number in 0..<60 {
          var jobs: [JSON] = []
          for place in 0..<50 {
            let runner = "at-\(names[number % 3])"
            jobs.append(await scene.job("\(number)-\(place)", on: runner, "x", executor: "echo")["params"]!["job"]!)
          }
          // Some have no answer, as their node is killed.
          _ = try? await scene.admin("jobs.submit", ["jobs": .array(jobs)], at: names[number % 2])
          if number == 20 { await scene.kill("n3") }
          if number == 40 { try await scene.start("n3") }
        }
        let time = start.duration(to: .now)
        try await scene.ready("n3")
        return time
      }
      var counts: [String: Int] = [:]
      var hasGaps = false
      func read(at name: String) async throws -> Int {
        let page: JSON
        do throws(ClientError) {
          page = try await scene.call(name, "events.list", ["params": ["after": cursor, "limit": 50]])
        } catch { return 0 }
        let events = page["events"]?.arrayValue ?? []
        for event in events { counts["\(event["job"]?.text ?? "") \(event["event"]?.text ?? "")", default: 0] += 1 }
        cursor = try #require(page["cursor"])
        if page["gaps"] != [] { hasGaps = true }
        return events.count
      }
      var turn = 0
      func readOn() async throws -> Int {
        turn += 1
        return try await read(at: names[turn % 3])
      }
      while !isDone.load(ordering: .relaxed) { _ = try await readOn() }
      let time = try await work.value
      try await scene.connected(names)
      try await scene.agree(names)
      func jobs(_ filter: JSONObject) async throws -> [JSON] {
        var (found, query) = ([JSON](), filter)
        repeat {
          let page = try await scene.call("n1", "jobs.query", ["params": .object(query)])
          found += page["jobs"]?.arrayValue ?? []
          query["cursor"] = page["next"]
        } while query["cursor"]?.stringValue != nil
        return found
      }
      // Until none of three nodes has more to tell, and nothing waits or runs.
      var silent = 0
      while silent < 3 {
        let queued = try await jobs(["status": "queued"])
        let running = try await jobs(["status": "running"])
        let isQuiet = queued.isEmpty && running.isEmpty
        silent = try await readOn() == 0 && isQuiet ? silent + 1 : 0
      }
      print("\(Int(Double(counts.count) / (time / .seconds(1)))) events a second, while a node was killed")
      // Of a shared store any node reads the log of one that is away.
      #expect(hasGaps != sharesStore)
      #expect(counts.values.allSatisfy { $0 == 1 }, "\(counts.filter { $0.value != 1 })")
      let completed = try await jobs(["status": "completed", "limit": 1000]).compactMap { $0["id"]?.text }
      #expect(completed.count > 2000)
      #expect(
        Set(completed)
          == Set(counts.keys.filter { $0.hasSuffix("\"job.completed\"") }.map { String($0.split(separator: " ")[0]) }))
    }
  }

  @Test("a job tells its attempts and its way, wherever it is asked for")
  func history() async throws {
    try await ClusterScene.run { scene async throws in
      try await scene.start(names)
      try await scene.register("r", at: "n1")
      try await scene.start(job: "blocks", on: "r", "sleep 300", at: "n2")
      try await scene.start(job: "waits", on: "r", "echo $HERO_NODE", at: "n3")
      _ = try await scene.admin("runner.move", ["name": "r", "node": "n2"], at: "n3")
      _ = try await scene.admin("job.stop", ["job_id": "blocks"], at: "n3")
      #expect(try await scene.call("n1", "job.result", ["waits"]) == ["success": "n2\n"])
      for name in names {
        let job = try await scene.call(name, "job.get", ["waits"])
        #expect(job["node"] == "n2" && job["attempts"]?.arrayValue?.count == 1)
        let history = try await scene.call(name, "job.history", ["waits"]).arrayValue ?? []
        #expect(
          history.map { "\($0["event"]?.stringValue ?? "") \($0["node"]?.stringValue ?? "")" } == [
            "job.created n1", "job.queued n1", "job.moved n2", "job.started n2", "job.completed n2",
          ])
      }
    }
  }
}
