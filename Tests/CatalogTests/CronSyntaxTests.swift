import Foundation
import Testing

@testable import Catalog
@testable import JobModel

struct CronSyntaxTests {
  /// scripts/cron-zone-table writes the fixture.
  @Test func `special days and clock changes fire at the same times as in cronsim`() throws {
    let path = URL(fileURLWithPath: #filePath).deletingLastPathComponent().path + "/Fixtures/cron-zones.txt"
    let lines = try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n")
    #expect(lines.count > 100)
    for line in lines {
      let fields = line.split(separator: "|").map(String.init)
      let (cron, clock) = (try CronExpression(fields[0]), try #require(WallClock(fields[1])))
      let times = fields[2].split(separator: " ").compactMap { Int64($0) }
      let found = times.dropLast().compactMap { clock.next(cron, after: $0) }
      #expect(found == Array(times.dropFirst()), "\(line)")
    }
  }

  @Test(arguments: [
    ("15W 1 *", "01-15"), ("15W 5 *", "05-14"), ("15W 8 *", "08-16"), ("1W 5 *", "05-03"), ("31W 1 *", "01-29"),
    ("31W 4,5 *", "05-31"), ("L-3 2 *", "02-25"), ("* March friday", "03-05"), ("* * saturday-sunday", "01-02"),
  ])
  func `forms that cronsim lacks match the right day of 2027`(days: String, date: String) throws {
    let cron = try CronExpression("0 3 \(days)")
    let next = try #require(cron.next(after: 1_798_761_600))
    #expect(Timestamp(milliseconds: next * 1000) == Timestamp(rfc3339: "2027-\(date)T03:00:00Z"))
  }

  @Test func `what the previous release can read is stored in its syntax`() throws {
    #expect(try CronExpression(" @daily ").text == "@daily")
    #expect(try CronExpression("0 3 * * *\r\n").text == "0 3 * * *")
  }

  @Test(arguments: ["0W * *", "W * *", "1-5W * *", "L-31 * *", "30W 2 *", "* * L", "* * 1#6", "* * 8L", "* * frid"])
  func `malformed special days are rejected`(days: String) {
    #expect(throws: CronExpression.Invalid.self) { try CronExpression("0 0 \(days)") }
  }

  @Test(arguments: [
    ("0 12 * * ? *", "0 12 * * *"), ("0 18 ? * 2-6 *", "0 18 * * 1-5"), ("cron(15 10 ? * 6#3 *)", "15 10 * * 5#3"),
  ])
  func `an AWS expression gets its equivalent`(text: String, equivalent: String) {
    #expect(CronExpression.adviceForAWS(text)?.hasSuffix("use \"\(equivalent)\"") == true)
  }

  @Test func `a Quartz expression gets a warning only for numbered weekdays`() throws {
    for text in ["0 0 12 * * ?", "0 0 12 ? * FRI"] { #expect(try CronExpression(text).warning == nil) }
    #expect(try CronExpression("0 0 12 ? * 6").warning != nil)
  }

  @Test func `the search ends if the clock skips every match`() throws {
    let berlin = try #require(WallClock("Europe/Berlin"))
    #expect(berlin.next(try CronExpression("* * 2 * 3 0L"), after: 1_798_761_600) == nil)
  }

  @Test func `zones are found in any letter case`() {
    #expect(WallClock.spelling(of: "utc") == "UTC")
    #expect(WallClock.spelling(of: "america/new_york") == "America/New_York")
    for name in ["", "europe", "LOCALTIME", "europe/../utc"] { #expect(WallClock.spelling(of: name) == nil) }
  }
}
