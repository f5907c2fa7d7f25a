import JobModel
import Testing

struct InputParserTests {
  @Test func `durations are read as people type them`() {
    let cases: [String: Double] = [
      "90": 90, "2.5": 2.5, "1e3": 1000, "5min": 300, "30sec": 30, "1h 30m": 5400, "1h30m": 5400, "1w": 604_800,
      " 2 Hours\r\n": 7200, "1500ms": 1.5, "1.5d": 129_600, "1m500ms": 60.5,
    ]
    for (text, seconds) in cases { #expect(DurationText.seconds(text) == seconds, "\(text)") }
    for text in ["", "m", "-1", "-1s", "1h30", "1m1h", "1s1s", "1M", "1y", "1,5h", "1:30", "nan", "0x10", "1e13"] {
      #expect(DurationText.seconds(text) == nil, "\(text)")
    }
  }

  @Test func `a rate may omit the number of its window`() {
    for text in ["10/m", "10/1m", "10/60", "10 / minute"] {
      #expect(StartRate(typed: text) == StartRate(starts: 10, seconds: 60), "\(text)")
    }
    for text in ["10", "10/", "/m", "10/e3", "1.5/m", "10/m/s"] { #expect(StartRate(typed: text) == nil, "\(text)") }
  }

  /// Parses at 2027-01-01T00:00Z in Central European Time.
  private func parse(_ text: String) throws -> TimeText {
    let summer: Range<Int64> = 1_806_195_600..<1_824_944_400
    return try TimeText(text, now: Timestamp(milliseconds: 1_798_761_600_000)) { summer.contains($0) ? 7200 : 3600 }
  }

  @Test func `times are absolute, local or relative`() throws {
    let cases: [(String, String, TimeText.Form)] = [
      ("now", "2027-01-01T00:00:00.000Z", .relative), ("+1h 30m", "2027-01-01T01:30:00.000Z", .relative),
      ("in 5min", "2027-01-01T00:05:00.000Z", .relative), ("2h ago", "2026-12-31T22:00:00.000Z", .relative),
      ("2027-01-05 09:00", "2027-01-05T08:00:00.000Z", .local), ("2027-07-05", "2027-07-04T22:00:00.000Z", .local),
      ("2027-03-28 3:00", "2027-03-28T01:00:00.000Z", .local),
      ("2027-01-05T09:00:00+0100", "2027-01-05T08:00:00.000Z", .absolute),
      ("2027-01-05 09:00:01.5 -03:30", "2027-01-05T12:30:01.500Z", .absolute),
      ("2027-01-05 09:00:00.123456+02", "2027-01-05T07:00:00.123Z", .absolute),
      ("2027-01-05 09:00 utc", "2027-01-05T09:00:00.000Z", .absolute),
    ]
    for (text, time, form) in cases {
      let parsed = try parse(text)
      #expect(parsed.time.description == time && parsed.form == form, "\(text)")
      #expect(TimeText.absolute(text) == (form == .absolute ? parsed.time : nil), "\(text)")
    }
  }

  @Test func `an ambiguous or impossible time is rejected`() {
    for text in ["", "5m", "01/02/2027", "2027-02-30", "2027-01-05 9:00 pm", "2027-01-05 09:00 CST", "+9e11"] {
      #expect(throws: InvalidInput.self, "\(text)") { try parse(text) }
    }
    for (text, cause) in [("2027-03-28 02:30", "skips"), ("2027-10-31 02:30", "repeats")] {
      let error = #expect(throws: InvalidInput.self) { try parse(text) }
      #expect(error?.expected.contains(cause) == true)
    }
  }
}
