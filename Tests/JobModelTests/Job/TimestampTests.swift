import Testing

@testable import JobModel

struct TimestampTests {
  @Test func `text is read with its offset and written in UTC`() {
    #expect(Timestamp(rfc3339: "2001-09-09T03:46:40.1239+02:00")?.milliseconds == 1_000_000_000_123)
    #expect(Timestamp(milliseconds: -1).description == "1969-12-31T23:59:59.999Z")
  }

  @Test func `malformed and impossible times are rejected`() {
    for text in ["2026-04-31T00:00:00Z", "2026-01-01T24:00:00Z", "2026-01-01T00:00:00.Z", "9999-12-31T23:59:59-01:00"] {
      #expect(Timestamp(rfc3339: text) == nil, "\(text)")
    }
  }
}
