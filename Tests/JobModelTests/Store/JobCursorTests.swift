import Testing

@testable import JobModel

struct JobCursorTests {
  @Test func `only the canonical form is accepted`() throws {
    #expect(try JobCursor("1500-7") == JobCursor(createdAt: Timestamp(milliseconds: 1500), seq: 7))
    for text in ["", "1", "01-7", "+1-7", "1--7", "253402300800000-1"] {
      #expect(throws: JobStoreError.invalidCursor(text)) { try JobCursor(text) }
    }
  }
}
