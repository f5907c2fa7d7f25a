import Testing

@testable import SQLiteJobStore

@Suite(.timeLimit(.minutes(10)))
struct DatabasePoolTests {
  @Test func `a reader keeps its snapshot while the writer commits, and cannot write`() async throws {
    try await StoreFixture.with { fixture in
      let pool = try DatabasePool(path: fixture.path)
      try pool.write { try $0.execute("PRAGMA journal_mode = WAL; CREATE TABLE numbers (n INTEGER)") }
      let count = "SELECT count(*) FROM numbers"
      let counts = try pool.read { reader in
        let before = try reader.int(count)
        try pool.write { try $0.run("INSERT INTO numbers VALUES (1)") }
        return try [before, reader.int(count), pool.read { try $0.int(count) }]
      }
      #expect(counts == [0, 0, 1])
      #expect(throws: DatabaseError.self) { try pool.read { try $0.run("DELETE FROM numbers") } }
      pool.close()
      #expect(fixture.files == ["jobs.db"])
    }
  }
}
