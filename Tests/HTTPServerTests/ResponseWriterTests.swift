import Testing

@testable import HTTPServer

struct ResponseWriterTests {
  @Test func `small responses are coalesced into one write`() async throws {
    try await ConnectionParts.run { parts in
      for text in ["one", "two"] { parts.writer.append(.text(text), ResponseFraming(closes: false)) }
      #expect(parts.stream.writes.isEmpty)
      parts.writer.flush()
      #expect(parts.stream.writes.count == 1)
      #expect(parts.stream.writes.joined().contains("oneHTTP/1.1 200 OK"))
    }
  }

  @Test func `chunks have hexadecimal sizes, and an empty one does not end the body`() async throws {
    try await ConnectionParts.run { parts in
      let framing = ResponseFraming(closes: false)
      parts.writer.append(chunk: [], framing)
      parts.writer.append(lastChunk: Array("hello world".utf8), framing)
      parts.writer.flush()
      #expect(parts.stream.writes.joined() == "b\r\nhello world\r\n0\r\n\r\n")
    }
  }
}
