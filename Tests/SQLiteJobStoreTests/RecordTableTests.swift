import JobStoreConformance
import Supervisor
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
}
