import Testing

@testable import JobModel

struct TimestampTests {
  @Test func `text is read with its offset and written in UTC`() {
    #expect(Timestamp(rfc3339: "2001-09-09T03:46:40.1239+02:00")?.milliseconds == 1_000_000_000_123)
    #expect(Timestamp(milliseconds: -1).description == "1969-12-31T23:59:59.999Z")
  }

  @Test(
    arguments: [
      ("0000-01-01T00:00:00.000Z", -62_167_219_200_000), ("9999-12-31T23:59:59.999Z", 253_402_300_799_999),
      ("1970-01-01t00:00:00.5z", 500), ("1970-01-01 00:00:60Z", 60_000), ("1970-01-01T00:00:00.05-23:59", 86_340_050),
      ("1970-01-01T00:00:00.0019999999999999999999999Z", 1),
    ] as [(String, Int64)])
  func `every form of RFC 3339 is read`(text: String, milliseconds: Int64) {
    #expect(Timestamp(rfc3339: text)?.milliseconds == milliseconds)
  }

  @Test(arguments: ["now", "+5m", "2h ago", "2026-01-01", "2026-01-01T00:00:00"])
  func `a time that depends on the machine or the moment is rejected`(text: String) {
    #expect(Timestamp(rfc3339: text) == nil)
  }

  @Test func `malformed and impossible times are rejected`() {
    for text in ["2026-04-31T00:00:00Z", "2026-01-01T24:00:00Z", "2026-01-01T00:00:00.Z", "9999-12-31T23:59:59-01:00"] {
      #expect(Timestamp(rfc3339: text) == nil, "\(text)")
    }
  }
}
