import Testing

@testable import SQLiteJobStore

struct DatabaseTests {
  private struct Abort: Error {}

  @Test func `a transaction that fails leaves nothing, and the next one works`() throws {
    let database = try Database(path: ":memory:")
    try database.execute("CREATE TABLE numbers (n INTEGER UNIQUE)")
    #expect(throws: Abort.self) {
      try database.transaction {
        try database.run("INSERT INTO numbers VALUES (1)")
        throw Abort()
      }
    }
    #expect(throws: DatabaseError.self) {
      try database.transaction { for _ in 0..<2 { try database.run("INSERT INTO numbers VALUES (2)") } }
    }
    try database.transaction { try database.run("INSERT INTO numbers VALUES (3)") }
    #expect(try database.fetch("SELECT n FROM numbers") { $0.int(0) } == [3])
  }

  @Test func `a running statement survives its eviction from the cache`() throws {
    let database = try Database(path: ":memory:")
    let first = try database.statement("SELECT 0")
    #expect(try database.statement("SELECT 0") === first)
    let sums = try database.fetch("VALUES (1), (2)") { row in
      try (1...100).reduce(row.int(0)!) { try $0 + database.int("SELECT \($1)")! }
    }
    #expect(sums == [5051, 5052])
    #expect(try database.statement("SELECT 0") !== first)
  }

  @Test func `a closed connection refuses statements`() throws {
    let database = try Database(path: ":memory:")
    #expect(try database.int("SELECT 1") == 1)
    database.close()
    #expect(#expect(throws: DatabaseError.self) { try database.int("SELECT 1") }?.message == "the database is closed")
  }
}
