import EventLoop
import JobModel
import JobStoreConformance
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(10))) struct CommitWitnessTests {
  @Test(arguments: [
    ("SELECT 1", false),
    ("INSERT INTO hero_log_pruned SELECT node, max(seq) FROM hero_log GROUP BY node; DELETE FROM hero_log", false),
    ("DELETE FROM hero_log WHERE job = 'last'", true),
    ("UPDATE hero_log SET at = at + INTERVAL '1 second' WHERE job = 'last'", true),
  ])
  func `a writer and its peer tell a lost or renumbered event from a pruned one`(change: String, isLoss: Bool)
    async throws
  {
    try await StoreFixture.with { fixture in
      let (writer, peer) = (try await fixture.open(), try await fixture.open(fixture.options(node: "n2")))
      for id in ["first", "last"] { try await writer.make(.sample(id, runner: "r"), .queued) }
      let time = try await writer.record(JobID(trusted: "last")).updatedAt
      try await peer.checkCommits()
      _ = try await fixture.sql(change)
      for store in [writer, peer] {
        try await store.checkCommits()
        #expect(await store.lostPeriod()?.contains(time) == (isLoss ? true : nil))
      }
    }
  }

  @Test func `a check that keeps failing is reported`() async throws {
    try await StoreFixture.with { fixture in
      let (store, purpose) = (try await fixture.open(), "check the database for lost commits")
      let failures = await store.taskFailures
      // Only a failure that began minutes ago is listed.
      for age in stride(from: 600, through: 0, by: -10) {
        failures.noteRetry(to: purpose, "", at: .now - .seconds(age))
      }
      _ = try await fixture.sql("ALTER TABLE hero_log_pruned RENAME TO renamed")
      while failures.lasting().first?.reason == "" {
        _ = await store.lostPeriod()
        try await Task.sleep(for: .milliseconds(20))
      }
      #expect(failures.lasting().first?.reason.contains("hero_log_pruned") == true)
    }
  }
}

extension PostgresJobStore {
  fileprivate var taskFailures: TaskFailures { loop.taskFailures }
  fileprivate func checkCommits() async throws { try await witness.check() }
}
