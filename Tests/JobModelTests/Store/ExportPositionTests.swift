import Testing

@testable import JobModel

struct ExportPositionTests {
  @Test func `only a known phase followed by numbers is parsed`() {
    #expect(ExportPosition("ended:5:17") == ExportPosition(.ended, place: [5, 17]))
    for text in ["", "later", "ended:", "ended:x"] { #expect(ExportPosition(text) == nil) }
  }
}
