import Testing

@testable import JobModel
@testable import Jobs
@testable import Registry

struct ClusterCursorTests {
  @Test func `advancing takes the later position of each node, and the text preserves it`() throws {
    let (a, b) = (NodeName(trusted: "a"), NodeName(trusted: "b"))
    var (cursor, other) = (try ClusterCursor(nil), try ClusterCursor(nil))
    (cursor[a], other[a], other[b]) = ("10", "9", "3")
    #expect(!cursor.isAtOrPast(other))
    cursor.advance(to: other)
    let parsed = try ClusterCursor(cursor.text)
    #expect(parsed.isAtOrPast(other))
    #expect([parsed[a], parsed[b]] == ["10", "3"])
  }

  @Test(arguments: [Int64.min, -1, .max]) func `a start time that no clock shows is rejected`(time: Int64) throws {
    var cursor = try ClusterCursor(nil)
    cursor.start = Timestamp(milliseconds: time)
    #expect((try? ClusterCursor(cursor.text)) == nil)
  }

  @Test func `malformed text is rejected`() {
    for text in ["", "0", "zz"] { #expect(throws: SupervisorError.self) { try ClusterCursor(text) } }
  }
}
