import Foundation
import JobModel
import JobStoreConformance
import Testing

@testable import SQLiteJobStore

// What a crash leaves, whole or damaged.

@Suite("A SQLite store after a crash", .timeLimit(.minutes(10)))
struct DamageTests {
  @Test("what was answered is there after a crash at that moment")
  func crash() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      let records = try await concurrently(60) { number in
        try await store.make(.sample("job-\(number)"), JobStatus.allCases[number % 6])
      }
      let unfinished = try await store.unfinished()
      try await fixture.crashed { path in
        let recovered = try await fixture.open(path: path)
        for record in records { #expect(try await recovered.record(record.job.id) == record) }
        #expect(try await recovered.unfinished() == unfinished)
        await fixture.close(recovered)
      }
    }
  }

  @Test(
    "a file whose middle was overwritten is refused after a crash, and says what to do", arguments: [0, 0x5A, 0xFF])
  func overwritten(_ byte: UInt8) async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      try await fill(store)
      try store.pool.write { try $0.run("PRAGMA wal_checkpoint(TRUNCATE)") }
      try await fixture.crashed { path in
        try overwrite(path, with: byte)
        let refusal = await fixture.refusal(path: path)
        guard case .corrupt(let finding)? = refusal else {
          Issue.record("not refused as damaged: \(String(describing: refusal))")
          return
        }
        #expect(!finding.isEmpty)
        #expect(refusal!.description.contains("the file is damaged"))
        #expect(refusal!.description.contains("`sqlite3 FILE .dump`"))
        // The refusal is not a matter of the first attempt.
        #expect(await fixture.refusal(path: path) == refusal)
      }
    }
  }

  @Test("damage that nothing reads at the start is found after a crash, and only then looked for")
  func quietDamage() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      // Ended jobs, of whose rows nothing is read before somebody asks for them.
      try await fill(store, .completed)
      try store.pool.write { try $0.run("PRAGMA wal_checkpoint(TRUNCATE)") }
      try await fixture.crashed { path in
        try damagePayloads(path)
        guard case .corrupt? = await fixture.refusal(path: path) else {
          Issue.record("not refused as damaged")
          return
        }
        // Without the mark of a crash the same file opens: the check is what has found it.
        try await edit(path, "DELETE FROM meta WHERE key = 'is_open'")
        #expect(await fixture.refusal(path: path) == nil)
      }
    }
  }

  @Test("a file that ends too early is refused")
  func cutOff() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      try await fill(store)
      try store.pool.write { try $0.run("PRAGMA wal_checkpoint(TRUNCATE)") }
      try await fixture.crashed { path in
        let size = try Data(contentsOf: URL(fileURLWithPath: path)).count
        #expect(truncate(path, size / 2 / 4096 * 4096) == 0)
        guard case .corrupt? = await fixture.refusal(path: path) else {
          Issue.record("not refused as damaged")
          return
        }
      }
    }
  }

  @Test("a log that was cut off in the middle of a transaction loses that transaction and nothing before it")
  func tornLog() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      for number in 0..<10 { _ = try await store.create(.queued(.sample("job-\(number)"))) }
      let size = try Data(contentsOf: URL(fileURLWithPath: fixture.path + "-wal")).count
      let payload = String(repeating: "x", count: 50_000)
      _ = try await store.create(.queued(.sample("last", payload: payload)))
      try await fixture.crashed { path in
        #expect(truncate(path + "-wal", size + 20_000) == 0)
        let recovered = try await fixture.open(path: path)
        #expect(try await recovered.unfinished().map(\.id.rawValue) == (0..<10).map { "job-\($0)" })
        await expect(.notFound(JobID(trusted: "last"))) { _ = try await recovered.record(JobID(trusted: "last")) }
        await fixture.close(recovered)
      }
    }
  }

  private func fill(_ store: SQLiteJobStore, _ status: JobStatus = .queued) async throws {
    let payload = String(repeating: "payload ", count: 100)
    _ = try await concurrently(500) {
      try await store.create(
        JobRecord(job: .sample("job-\($0)", payload: payload), status: status, createdAt: .at(0)))
    }
  }

  /// Overwrites the head of one page of the jobs themselves: no index, and not the last page, which new rows go to.
  private func damagePayloads(_ path: String) throws {
    var file = try Data(contentsOf: URL(fileURLWithPath: path))
    let text = Data("payload payload".utf8)
    let pages = stride(from: 0, to: file.count, by: 4096).filter { file[$0..<$0 + 4096].range(of: text) != nil }
    let page = try #require(pages.dropFirst(pages.count / 2).first)
    // A leaf of a table (https://www.sqlite.org/fileformat2.html, section 1.6).
    #expect(file[page] == 13)
    file.replaceSubrange(page..<page + 8, with: Data(repeating: 0x5A, count: 8))
    try file.write(to: URL(fileURLWithPath: path))
  }

  /// Overwrites the eighth of the file around its middle.
  private func overwrite(_ path: String, with byte: UInt8) throws {
    let file = try FileHandle(forUpdating: URL(fileURLWithPath: path))
    let size = try file.seekToEnd()
    try file.seek(toOffset: size / 16 * 7)
    try file.write(contentsOf: Data(repeating: byte, count: Int(size / 8)))
    try file.close()
  }
}
