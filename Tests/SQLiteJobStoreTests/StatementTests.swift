import Testing

@testable import SQLiteJobStore

struct StatementTests {
  @Test func `empty values differ from NULL, and client text keeps its NUL`() throws {
    let values: [BoundValue] = [.blob([]), .bytes(""), .bytes(nil), .bytes("a\0b")]
    let rows = try DatabasePool(path: ":memory:").write {
      try $0.fetch("VALUES (?), (?), (?), (?)", values) { $0.data(0) }
    }
    #expect(rows == [[], [], nil, [97, 0, 98]])
  }

  @Test(arguments: [0, 511, 512, 513, 1023, 1024, 1025])
  func `values are bound whole, whether or not they fit the scratch space`(size: Int) throws {
    let texts = [String(repeating: "a", count: size), String(repeating: "b", count: size), "", "c"]
    let database = try Database(path: ":memory:")
    for (bound, type) in [(BoundValue.text, "text"), (BoundValue.bytes, "blob")] {
      let sql = "SELECT column1, typeof(column1) FROM (VALUES (?), (?), (?), (?))"
      let rows = try database.fetch(sql, texts.map(bound)) { [$0.text(0), $0.text(1)] }
      #expect(rows == texts.map { [$0, type] })
    }
  }

  @Test func `a scan that stops early leaves no position and no bound value behind`() throws {
    let database = try Database(path: ":memory:")
    let sql = "VALUES (?), (2)"
    #expect(try !database.statement(sql).scan([.integer(1)]) { _ in false })
    #expect(try database.fetch(sql, [.integer(nil)]) { $0.int(0) } == [nil, 2])
  }
}
