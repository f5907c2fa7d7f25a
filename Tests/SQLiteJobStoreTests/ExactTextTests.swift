import JobModel
import JobStoreConformance
import Testing

@testable import SQLiteJobStore

// GRDB hands text to SQLite as a C string. What a client wrote must not end at a NUL, nor be found by its beginning.

@Suite("Text in a SQLite store", .timeLimit(.minutes(10)))
struct ExactTextTests {
  @Test(
    "caller, context, payload, environment and result are kept whole, NUL included", arguments: ["a\u{0}b", "\u{0}"])
  func whole(_ text: String) async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let job = Job.sample(
        "job", caller: text, context: text, payload: text, environment: ["NAME": text])
      _ = try await store.create(.queued(job))
      _ = try await store.transition(job.id, .finish(.failed, .error(text), nil, at: .at(1)))
      await fixture.close(store)
      let again = try await fixture.open()
      let record = try await again.record(job.id)
      #expect(record.job == job)
      #expect(record.result == .error(text))
      #expect(try await again.create(.queued(job)) == .existed(record))
    }
  }

  @Test("a filter finds the whole text only")
  func filters() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      for (number, text) in ["a", "a\u{0}", "a\u{0}b", ""].enumerated() {
        let job = Job.sample("job-\(number)", caller: text, context: text)
        _ = try await store.create(.queued(job))
      }
      for (number, text) in ["a", "a\u{0}", "a\u{0}b", ""].enumerated() {
        var byCaller = JobQuery()
        byCaller.callerID = text
        var byContext = JobQuery()
        byContext.contextID = text
        for query in [byCaller, byContext] {
          #expect(try await store.query(query).jobs.map(\.job.id.rawValue) == ["job-\(number)"])
        }
      }
    }
  }

  @Test("a filter uses the index of its column, with a status and without, and nothing is sorted")
  func index() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      for index in ["runner", "caller", "context", "status", "time"] {
        for status in [JobStatus.queued, nil] where index != "time" || status == nil {
          var query = JobQuery()
          if index == "runner" { query.runner = RunnerName(trusted: "a") }
          if index == "caller" { query.callerID = "a" }
          if index == "context" { query.contextID = "a" }
          query.status = index == "status" ? .failed : status
          query.createdBefore = .at(1)
          query.cursor = "1-1"
          let (sql, arguments) = try SQLiteJobStore.statement(query)
          let plan = try store.pool.read {
            try $0.fetch("EXPLAIN QUERY PLAN \(sql)", arguments) { $0.text(3)! }
          }
          let reads = plan.filter { $0.contains("SCAN") || $0.contains("SEARCH") }
          let expected = "SEARCH jobs USING INDEX jobs_by_\(index == "time" ? "status" : index)"
          #expect(!reads.isEmpty && reads.allSatisfy { $0.contains(expected) && $0.contains("created_at<?") })
          #expect(!plan.contains { $0.contains("TEMP B-TREE") })
        }
      }
    }
  }

  @Test("a filter by runner and caller does not read another runner's backlog")
  func indexOfRunnerAndCaller() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let job = Job.sample("mine", caller: "a")
      _ = try await store.create(.queued(job))
      try store.pool.write {
        try $0.run(
          """
          WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 600)
          INSERT INTO jobs (id, runner, executor, caller_id, context_id, payload, timeout, status, attempt, created_at, updated_at)
          SELECT i, 'busy', 'echo', 'a', '', x'00', 60, 1, 0, i, i FROM n
          """)
      }
      for (runner, index, count) in [(job.runner, "runner", 1), (RunnerName(trusted: "busy"), "caller", 600)] {
        var query = JobQuery()
        (query.runner, query.callerID, query.status, query.limit) = (runner, "a", .queued, 1000)
        let plan = try store.pool.read { [query] database in
          let sparse = try SQLiteJobStore.sparseStatuses(of: query, in: database)
          let (sql, arguments) = try SQLiteJobStore.statement(query, byRunner: sparse)
          return try database.fetch("EXPLAIN QUERY PLAN \(sql)", arguments) { $0.text(3)! }
        }
        #expect(plan.count == 1 && plan[0].contains("SEARCH jobs USING INDEX jobs_by_\(index)"), "\(plan)")
        #expect(try await store.query(query).jobs.count == count)
        #expect(try await store.count(query, statuses: [.queued], limit: 1000) == [.queued: count])
      }
    }
  }

  @Test("a page of an export searches an index from its position", arguments: ExportPart.allCases)
  func indexOfExport(part: ExportPart) async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let (sql, arguments) = try SQLiteJobStore.places(after: ExportPosition(part, place: [1, 1]), limit: 10)
      let plan = try store.pool.read { try $0.fetch("EXPLAIN QUERY PLAN \(sql)", arguments) { $0.text(3)! } }
      let search = part == .queuedOrRunning ? "(runner=? AND queue_order>?)" : "(status=? AND created_at>?)"
      #expect(plan.count { $0.contains(search) } == (part == .ended ? 3 : 1), "\(plan)")
      #expect(!plan.contains { $0.contains("SCAN jobs") }, "\(plan)")
    }
  }

  @Test("a list of many runners reads no jobs of others", arguments: [2, 16, 17, 255])
  func indexOfRunners(count: Int) async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      var query = JobQuery()
      query.runners = Set((0..<count).map { RunnerName(trusted: "r\($0)") })
      for caller in [nil, "a"] {
        query.callerID = caller
        let (sql, arguments) = try SQLiteJobStore.statement(query)
        let plan = try store.pool.read {
          try $0.fetch("EXPLAIN QUERY PLAN \(sql)", arguments) { $0.text(3)! }
        }
        // Rows by their number are those that the index of the runners has found.
        let reads = plan.filter { $0.contains("jobs") && !$0.contains("INTEGER PRIMARY KEY") }
        #expect(!reads.isEmpty && reads.allSatisfy { $0.contains("INDEX jobs_by_runner (runner=?") }, "\(plan)")
      }
    }
  }
}
