import Foundation
import Testing

@testable import Catalog

struct CronExpressionTests {
  /// Each line: an expression, a time, and the next one by croniter 8.0 (`second_at_beginning=True`). HERO_CRON_TABLE names
  /// another table. Ranges of one value are not among them: croniter takes "5-5" for all, and cron for 5.
  @Test func `expressions fire at the same times as in croniter`() throws {
    let path =
      ProcessInfo.processInfo.environment["HERO_CRON_TABLE"]
      ?? URL(fileURLWithPath: #filePath).deletingLastPathComponent().path + "/Fixtures/cron.txt"
    let lines = try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n")
    #expect(lines.count >= 500)
    for line in lines {
      let fields = line.split(separator: "|").map(String.init)
      let (start, next) = (try #require(Int64(fields[1])), try #require(Int64(fields[2])))
      #expect(try CronExpression(fields[0]).next(after: start) == next, "\(line)")
    }
  }

  @Test func `a range of weekdays may end on Sunday`() throws {
    // 1 January 1970 was a Thursday.
    let (weekend, day) = (try CronExpression("0 0 * * sat-sun"), Int64(86_400))
    #expect([0, 2 * day, 3 * day].map { weekend.next(after: $0) } == [2 * day, 3 * day, 9 * day])
  }

  @Test func `an invalid expression is rejected with the name of its field`() {
    let wrong = [
      ("* * * *", "must have five fields"), ("61 * * * *", "minute: expected 0 to 59"),
      ("* * 0 * *", "day of the month"),
      ("* * * foo *", "or jan to dec"), ("5-1 * * * *", "ends before it begins"), ("*/0 * * * *", "step"),
      ("0 0 30 2 *", "never comes"), ("@often", "@daily"), ("* * * * * * *", "five fields"),
      (String(repeating: "1,", count: 200), "256"), ("1-2-3 * * * *", "minute with more than one"),
    ]
    for (text, reason) in wrong {
      do {
        _ = try CronExpression(text)
        Issue.record("\(text) was accepted")
      } catch { #expect(error.reason.contains(reason), "\(text): \(error.reason)") }
    }
  }

  @Test func `a day field with a step is a restriction, so either day field suffices`() throws {
    // From Thursday 1970-01-01 to Friday the 2nd. Vixie cron would wait for an odd Friday, the 9th.
    #expect(try CronExpression("0 0 */2 * fri").next(after: 0) == 86_400)
  }
}
