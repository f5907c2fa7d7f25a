import GRDB
import Testing

@testable import SQLiteJobStore

struct RawStatementTests {
  @Test func `empty values differ from NULL, and client text keeps its NUL`() throws {
    let values: [BoundValue] = [.blob([]), .bytes(""), .bytes(nil), .bytes("a\0b")]
    let rows = try DatabaseQueue().inDatabase { try $0.fetch("VALUES (?), (?), (?), (?)", values) { $0.data(0) } }
    #expect(rows == [[], [], nil, [97, 0, 98]])
  }
}
