import Testing

@testable import HTTPServer

struct RequestReaderTests {
  @Test func `reading pauses at sixteen queued requests and resumes without losing any`() async throws {
    try await ConnectionParts.run { parts in
      parts.receive((1...18).map { "GET /\($0) HTTP/1.1\r\nHost: localhost\r\n\r\n" }.joined())
      #expect(!parts.reader.isReading)
      #expect(parts.takeWork().count == 16)
      #expect(parts.reader.resume())
      #expect(parts.takeWork() == ["/17", "/18"])
    }
  }

  @Test func `reading also pauses if each read has exactly one request`() async throws {
    try await ConnectionParts.run { parts in
      for number in 1...17 { parts.receive("GET /\(number) HTTP/1.1\r\nHost: localhost\r\n\r\n") }
      #expect(!parts.reader.isReading)
      #expect(parts.takeWork().count == 16)
      #expect(parts.reader.resume())
      #expect(parts.takeWork() == ["/17"])
    }
  }

  @Test func `a rejection follows the earlier requests and discards the later ones`() async throws {
    try await ConnectionParts.run { parts in
      for host in ["localhost", "evil.example", "localhost"] {
        parts.receive("GET / HTTP/1.1\r\nHost: \(host)\r\n\r\n")
      }
      #expect(parts.takeWork() == ["/", "403"])
    }
  }

  @Test func `a partial body that exceeds the budget is rejected`() async throws {
    try await ConnectionParts.run { parts in
      parts.receive("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 20000\r\n\r\n")
      parts.receive(String(repeating: "x", count: 9000))
      #expect(!parts.reader.hasWork)
      parts.receive(String(repeating: "x", count: 2000))
      #expect(parts.takeWork() == ["503"])
    }
  }
}
