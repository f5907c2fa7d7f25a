import Testing

@testable import HTTPServer

struct TransportTests {
  @Test func `an unauthenticated client must send a large body four times as fast`() async throws {
    try await ConnectionParts.run { parts in
      // 30 s, plus the time for 128 KiB at 16 or 64 KiB/s.
      for (isAuthenticated, deadline) in [(true, parts.now + 38_000), (false, parts.now + 32_000)] {
        parts.transport.armBodyTimeout(received: 128 << 10, isAuthenticated: isAuthenticated)
        let expired = [deadline - 1, deadline].map { parts.transport.expiredTimeout(now: $0) }
        #expect(expired == [nil, .body])
      }
    }
  }
}
