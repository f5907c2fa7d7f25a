import EventLoop
import JobModel
import JobStoreConformance
import JobStoreSupport
import PostgresServer
import TestKit
import Testing

@testable import PostgresJobStore

// What is deleted: jobs that have ended, by age and by number, and nothing else.

@Suite("Retention in the database", .timeLimit(.minutes(10)))
struct RetentionSweeperTests {
  private static func database(_ fixture: StoreFixture) -> String { String(fixture.url.split(separator: "/").last!) }

  private static let unfinished: [JobStatus] = [.created, .queued, .running]

  /// One job of each status, which is as old as the database has days.
  private func makeOneOfEach(_ store: PostgresJobStore, _ prefix: String, days: Int, in fixture: StoreFixture)
    async throws
  {
    for status in JobStatus.allCases { try await store.make(.sample("\(prefix)-\(status)"), status) }
    try PostgresServer.shared.get().sql(
      """
      UPDATE hero_jobs SET created_at = now() - interval '\(days) days', updated_at = now() - interval '\(days) days',
        started_at = now() - interval '\(days) days',
        completed_at = CASE WHEN completed_at IS NOT NULL THEN now() - interval '\(days) days' END
      WHERE id LIKE '\(prefix)-%'
      """, database: Self.database(fixture))
  }

  private func ids(_ fixture: StoreFixture) throws -> Set<String> {
    let words = try PostgresServer.shared.get().sql("SELECT id FROM hero_jobs", database: Self.database(fixture))
    return Set(words.split(separator: "\n").map(String.init))
  }

  private func names(_ prefix: String, _ statuses: [JobStatus]) -> Set<String> {
    Set(statuses.map { "\(prefix)-\($0)" })
  }

  @Test("deletes what ended too long ago, however much there is, and nothing that has not ended")
  func age() async throws {
    try await StoreFixture.with { fixture in
      var options = fixture.options()
      options.retention.days = 7
      options.retention.interval = .seconds(3600)
      let store = try await fixture.open(options)
      try await makeOneOfEach(store, "old", days: 8, in: fixture)
      try await makeOneOfEach(store, "new", days: 6, in: fixture)
      // More than are deleted at once.
      try PostgresServer.shared.get().sql(
        """
        INSERT INTO hero_jobs SELECT (jsonb_populate_record(j, jsonb_build_object('id', 'old-' || g))).*
        FROM hero_jobs AS j, generate_series(1, 1200) AS g WHERE j.id = 'old-failed'
        """, database: Self.database(fixture))
      #expect(try ids(fixture).count == 1212)
      await store.sweep()
      #expect(try ids(fixture) == names("old", Self.unfinished).union(names("new", JobStatus.allCases)))
      await expect(.notFound(JobID(trusted: "old-completed"))) {
        _ = try await store.record(JobID(trusted: "old-completed"))
      }
      // What waits is still there to run, whatever its age.
      #expect(try await store.transition(JobID(trusted: "old-queued"), .start(at: .now)).attempt == 1)
    }
  }

  @Test("keeps the newest of those that have ended, up to a number, and all that have not")
  func number() async throws {
    try await StoreFixture.with { fixture in
      var options = fixture.options()
      options.retention.days = 0
      options.retention.maximumJobs = 4
      options.retention.interval = .seconds(3600)
      let store = try await fixture.open(options)
      for days in 1...4 { try await makeOneOfEach(store, "d\(days)", days: days, in: fixture) }
      // Each at an instant of its own.
      try PostgresServer.shared.get().sql(
        "UPDATE hero_jobs SET completed_at = completed_at - interval '1 hour' * (status - 3)",
        database: Self.database(fixture))
      await store.sweep()
      let ended = names("d1", [.completed, .failed, .timeout]).union(names("d2", [.completed]))
      #expect(try ids(fixture) == ended.union((1...4).flatMap { names("d\($0)", Self.unfinished) }))
    }
  }

  @Test("deletes none of the jobs that ended at the same instant as one that it must keep")
  func ties() async throws {
    try await StoreFixture.with { fixture in
      var options = fixture.options()
      options.retention = Retention(days: 0, maximumJobs: 2, interval: .seconds(3600))
      let store = try await fixture.open(options)
      for days in 1...2 { try await makeOneOfEach(store, "d\(days)", days: days, in: fixture) }
      await store.sweep()
      #expect(try ids(fixture) == names("d1", JobStatus.allCases).union(names("d2", Self.unfinished)))
    }
  }

  @Test("a reader whose events were deleted is told where the log begins, and can go on from there")
  func events() async throws {
    try await StoreFixture.with { fixture in
      var options = fixture.options()
      options.retention.interval = .seconds(3600)
      options.retention.events = 1
      let store = try await fixture.open(options)
      try await store.checkResumingAfterPrunedEvents(of: options.node) { await store.sweep() }
    }
  }

  @Test("a reader that has missed nothing goes on after a peer has deleted the whole log of an idle node")
  func idleLog() async throws {
    try await StoreFixture.with { fixture in
      var options = fixture.options()
      options.retention.interval = .seconds(3600)
      options.retention.days = 7
      let (store, idle) = (try await fixture.open(options), NodeName(trusted: "idle"))
      func log(_ position: Int, daysAgo: Int) throws {
        try PostgresServer.shared.get().sql(
          "INSERT INTO hero_log VALUES ('idle', \(position), now() - interval '\(daysAgo) days', 'j', 'r', '', '')",
          database: Self.database(fixture))
      }
      for position in [10, 20] { try log(position, daysAgo: 1000) }
      await store.sweep()
      #expect(try await store.log(of: idle, from: .end, limit: 1).last == 20)
      #expect(try await store.log(of: idle, from: .after(10), limit: 1).oldest == 20)
      try log(50, daysAgo: 0)
      let page = try await store.log(of: idle, from: .after(20), limit: 9)
      #expect(page.oldest == nil && page.last == 50)
      // A node of an older version prunes without recording it.
      for position in [60, 70] { try log(position, daysAgo: 0) }
      try PostgresServer.shared.get().sql("DELETE FROM hero_log WHERE seq <= 60", database: Self.database(fixture))
      #expect(try await store.log(of: idle, from: .after(50), limit: 1).oldest == 69)
      #expect(try await store.log(of: idle, from: .after(69), limit: 1).oldest == nil)
    }
  }

  @Test("keeps everything where neither bound is reached, and needs nobody to ask for it")
  func byItself() async throws {
    try await StoreFixture.with { fixture in
      var options = fixture.options()
      options.retention.days = 0
      options.retention.interval = .seconds(3600)
      let keeper = try await fixture.open(options)
      try await makeOneOfEach(keeper, "old", days: 3000, in: fixture)
      await keeper.sweep()
      #expect(try ids(fixture).count == JobStatus.allCases.count)
      options = fixture.options(node: "another")
      options.retention.days = 7
      options.retention.interval = .seconds(1)
      _ = try await fixture.open(options)
      #expect(try await eventually { try ids(fixture) == names("old", Self.unfinished) })
    }
  }
}
