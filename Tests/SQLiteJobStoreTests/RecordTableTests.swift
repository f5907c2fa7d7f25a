import JobModel
import JobStoreConformance
import Testing

@testable import SQLiteJobStore

struct RecordTableTests {
  @Test func `misses share a batch, and a locked job joins one only after its unlock`() async throws {
    try await StoreFixture.with { fixture in
      let table = RecordTable(try await fixture.open().connections, cacheBytes: 1 << 20)
      let (record, locked) = (JobRecord.created(.sample("job")), JobID(trusted: "locked"))
      var (misses, answers) = (0, [RecordReads.Answer]())
      table.onMiss { misses += 1 }
      #expect(table.lockIfIdle(locked))
      for id in [record.id, locked, record.id] { table.whenLoaded(id) { answers.append($0) } }
      #expect(!table.lockIfIdle(record.id))
      #expect(table.beginBatch() == [record.id])
      table.endBatch([record.id], .success([.success(record)]))
      #expect(answers == [.success(record), .success(record)])
      #expect(!table.lockIfUnknown(record.id))
      #expect(misses == 1)
      table.unlock(locked)
      #expect(table.beginBatch() == [locked])
    }
  }

  @Test func `a job that is created with its end is cached only once it is read`() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let (waiting, ended) = (JobRecord.queued(.sample("waiting")), JobID(trusted: "ended"))
      _ = try await store.create(waiting)
      _ = try await store.create(JobRecord(job: .sample("ended"), status: .completed, createdAt: .at(1)))
      #expect(await store.isCached(waiting.id))
      #expect(await !store.isCached(ended))
      #expect(try await store.record(ended).status == .completed)
      #expect(await store.isCached(ended))
    }
  }
}

extension SQLiteJobStore {
  fileprivate func isCached(_ id: JobID) -> Bool { records.cached(id) != nil }
}
