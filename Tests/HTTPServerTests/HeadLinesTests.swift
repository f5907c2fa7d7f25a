import Testing

@testable import HTTPServer

struct HeadLinesTests {
  private func ranges(_ text: String) throws -> [Range<Int>] {
    try Array(text.utf8).withUnsafeBytes { bytes in
      var lines = HeadLines(bytes)
      lines.skipEmptyLines()
      var ranges: [Range<Int>] = []
      while let line = try lines.next() { ranges.append(line) }
      return ranges
    }
  }

  @Test func `only CRLF ends a line`() throws {
    #expect(try ranges("\r\nab\r\nc\r\n\r\n") == [2..<4, 6..<7])
    for text in ["a\nb\r\n\r\n", "a\rb\r\n\r\n"] { #expect(refusedStatus { try ranges(text) } == 400) }
  }
}
