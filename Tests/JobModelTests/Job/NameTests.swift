import Testing

@testable import JobModel

struct NameTests {
  @Test func `a name has 1 to 128 bytes and no control characters`() throws {
    _ = try RunnerName(String(repeating: "\u{E9}", count: 64))
    for text in ["", "a\n", "\u{7F}", String(repeating: "\u{E9}", count: 65)] {
      #expect(throws: InvalidName.self) { try RunnerName(text) }
    }
  }
}
