import Testing

@testable import NodeSettings

struct TextFileTests {
  @Test(
    arguments: [
      ([], ""), ([0xEF, 0xBB, 0xBF], ""), ([0xFF, 0xFE], ""), ([0x61, 0x0D, 0x0A], "a\r\n"),
      ([0xEF, 0xBB, 0xBF, 0xEF, 0xBB, 0xBF], "\u{FEFF}"), ([0xFF, 0xFE, 0x3D, 0xD8, 0, 0xDE], "😀"),
      ([0xFE, 0xFF, 0, 0xE9], "é"),
    ] as [([UInt8], String)])
  func `one byte order mark is dropped, and nothing else`(bytes: [UInt8], text: String) throws {
    #expect(try TextFile.decode(bytes) == text)
  }

  @Test(
    arguments: [
      ([0x61, 0x0A, 0xE9, 0], "line 2 is not valid UTF-8"), ([0xFF, 0xFE, 0x61, 0, 0x62], "line 1 is not valid UTF-8"),
      ([0xFE, 0xFF, 0xD8, 0], "line 1 is not valid UTF-8"), ([0xFE, 0xFF, 0, 0x0A, 0, 0], "line 2 contains a NUL"),
      ([0, 0x61], "UTF-16 without a byte order mark"), ([0x61, 0, 0xE9, 0], "UTF-16 without a byte order mark"),
    ] as [([UInt8], String)])
  func `the first flaw is named`(bytes: [UInt8], flaw: String) {
    let failure = #expect(throws: TextFile.Failure.self) { try TextFile.decode(bytes) }
    #expect(failure?.reason.contains(flaw) == true)
  }

  @Test func `a list may be separated by NUL`() throws {
    #expect(try TextFile.decode([0x2E, 0, 0x61, 0], isNULSeparated: true) == ".\0a\0")
    let failure = #expect(throws: TextFile.Failure.self) { try TextFile.decode([0x2E, 0, 0xE9], isNULSeparated: true) }
    #expect(failure?.reason.hasPrefix("item 2 is not valid UTF-8") == true)
  }
}
