import JobModel
import JobStoreConformance
import TestKit
import Testing

@testable import SQLiteJobStore

/// New jobs are written without a look whether they are there: the transaction notices.
@Suite(.timeLimit(.minutes(2)))
struct CreationTests {
  private static let node = NodeName(trusted: "local")

  @Test func `an imported job has a history, but is no news in the log`() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let record = JobRecord(
        job: .sample("old"), status: .failed, createdAt: .at(1), updatedAt: .at(2), completedAt: .at(2),
        result: .error("no"))
      _ = try await store.insert([Newcomer(WholeJob(record: record))])
      #expect(try await store.history(record.job.id).last?.kind == .failed)
      #expect(try await store.log(of: Self.node, from: .after(0), limit: 9).events.isEmpty)
    }
  }

  @Test func `a creation that finds its job on disk changes nothing, and says what is there`() async throws {
    try await StoreFixture.with { fixture in
      var store = try await fixture.open()
      let ended = try await store.make(.sample("old"), .completed)
      // Memory knows nothing of it now.
      await fixture.close(store)
      store = try await fixture.open()
      let before = try await store.log(of: Self.node, from: .after(0), limit: 100).events
      let beside = (0..<20).map { Job.sample("new\($0)") }
      let opened = store
      try await withThrowingTaskGroup(of: Void.self) { group in
        for job in beside {
          group.addTask { () async throws in #expect(try await opened.create(.created(job)).isNew) }
        }
        group.addTask {
          guard case .existed(let record) = try await opened.create(.created(.sample("old"))) else {
            Issue.record("it was created again")
            return
          }
          #expect(record.unplaced == ended.unplaced)
        }
        group.addTask {
          await expect(.conflict(ended.job.id)) {
            _ = try await opened.create(.queued(.sample("old", payload: "another")))
          }
        }
        // Who asks meanwhile is answered by what is on disk.
        group.addTask { () async throws in #expect(try await opened.record(ended.job.id).status == .completed) }
        group.addTask {
          await expect(.wrongState(ended.job.id, .completed)) {
            _ = try await opened.transition(ended.job.id, .start(at: .at(9)))
          }
        }
        try await group.waitForAll()
      }
      let events = try await store.log(of: Self.node, from: .after(0), limit: 100).events
      #expect(events.count == before.count + beside.count)
      #expect(events.filter { $0.job == ended.job.id } == before)
      #expect(try await store.history(ended.job.id) == before.map(\.event))
    }
  }

  @Test func `steps that are asked for beside a creation come after it`() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      for number in 0..<50 {
        let job = Job.sample("job\(number)")
        async let created = store.create(.created(job))
        async let queued = store.transition(job.id, .enqueue(at: .at(1)))
        async let ended = store.finished(job.id)
        #expect(try await created.isNew)
        // Either it came before the creation was asked for, or it found the job.
        do { #expect(try await queued.status == .queued) } catch JobStoreError.notFound {
          _ = try await store.transition(job.id, .enqueue(at: .at(1)))
        }
        _ = try await store.transition(job.id, .start(at: .at(2)))
        _ = try await store.transition(job.id, .completed())
        do { #expect(try await ended.status == .completed) } catch JobStoreError.notFound {}
      }
    }
  }
}
