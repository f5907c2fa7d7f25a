import Testing

@testable import Catalog
@testable import JobModel

struct WallClockTests {
  private func time(_ text: String) throws -> Int64 { try #require(Timestamp(rfc3339: text)).milliseconds / 1000 }
  private func text(_ time: Int64?) -> String { time.map { "\(Timestamp(milliseconds: $0 * 1000))" } ?? "never" }

  @Test func `daylight saving time neither skips nor repeats a firing`() throws {
    let berlin = try #require(WallClock("Europe/Berlin"))
    func firings(_ expression: String, from start: String, _ count: Int) throws -> [String] {
      let cron = try CronExpression(expression)
      var time = try time(start)
      return try (0..<count).map { _ in
        time = try #require(berlin.next(cron, after: time))
        return text(time).prefix(16).description
      }
    }
    #expect(
      try firings("30 2 * * *", from: "2026-03-28T12:00:00Z", 2) == ["2026-03-29T01:00", "2026-03-30T00:30"])
    #expect(
      try firings("30 2 * * *", from: "2026-10-24T12:00:00Z", 2) == ["2026-10-25T00:30", "2026-10-26T01:30"])
    #expect(
      try firings("*/30 * * * *", from: "2026-10-25T00:10:00Z", 4)
        == ["2026-10-25T00:30", "2026-10-25T01:00", "2026-10-25T01:30", "2026-10-25T02:00"])
    #expect(try firings("*/30 * * * *", from: "2026-03-29T00:40:00Z", 2) == ["2026-03-29T01:00", "2026-03-29T01:30"])
    // Beyond 2037 a zone's file has a rule instead of a list of changes.
    #expect(try firings("0 12 1 1,7 *", from: "2050-01-01T00:00:00Z", 2) == ["2050-01-01T11:00", "2050-07-01T10:00"])
  }

  @Test func `only the names of the tz database are zones`() {
    for name in ["UTC", "Etc/GMT+2", "America/Argentina/Buenos_Aires", "America/Port-au-Prince"] {
      #expect(WallClock(name) != nil, "\(name)")
    }
    let others = ["", "Europe", "Europe/Nowhere", "Europe//Berlin", "Europe/../UTC", "/etc/localtime", "localtime"]
    for name in others + ["zone.tab", "right/UTC", "UTC\0"] { #expect(WallClock(name) == nil, "\(name)") }
  }
}
