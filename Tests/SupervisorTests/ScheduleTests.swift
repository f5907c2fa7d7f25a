import Foundation
import Gossip
import Testing

@testable import Supervisor

@Suite("Schedules", .timeLimit(.minutes(5)))
struct ScheduleTests {
  private func time(_ text: String) throws -> Int64 { try #require(Timestamp(rfc3339: text)).milliseconds / 1000 }
  private func text(_ time: Int64?) -> String { time.map { "\(Timestamp(milliseconds: $0 * 1000))" } ?? "never" }

  /// Each line: an expression, a time, and the next one by croniter 8.0 (`second_at_beginning=True`). HERO_CRON_TABLE names
  /// another table. Ranges of one value are not among them: croniter takes "5-5" for all, and cron for 5.
  @Test func `expressions fire when another program says so`() throws {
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

  @Test func `what is no expression is refused with the field`() {
    let wrong = [
      ("* * * *", "must have five fields"), ("61 * * * *", "minute: expected 0 to 59"),
      ("* * 0 * *", "day of the month"),
      ("* * * foo *", "or jan to dec"), ("5-1 * * * *", "ends before it begins"), ("*/0 * * * *", "step"),
      ("0 0 30 2 *", "never comes"), ("@often", "@daily"), ("* * * * * * *", "five fields"),
      (String(repeating: "1,", count: 200), "256"),
    ]
    for (text, reason) in wrong {
      do {
        _ = try CronExpression(text)
        Issue.record("\(text) was accepted")
      } catch { #expect(error.reason.contains(reason), "\(text): \(error.reason)") }
    }
  }

  @Test func `a clock that leaps loses no firing, and doubles none`() throws {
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
    #expect(WallClock("Europe/Nowhere") == nil)
  }

  private func schedule(_ timing: Schedule.Timing) -> Schedule {
    Schedule(
      name: ScheduleName(trusted: "s"), timing: timing, createdAt: 1000,
      job: Job(
        id: JobID(trusted: "s"), callerID: "c", contextID: "", payload: "p", runner: RunnerName(trusted: "r"),
        executor: .shell))
  }

  @Test func `a schedule comes back from its record`() throws {
    var schedule = schedule(.cron(try CronExpression("@daily"), zone: "Europe/Berlin"))
    (schedule.jitterSeconds, schedule.overlap, schedule.catchUp) = (7, .replace, .all)
    schedule.isPaused = true
    #expect(Schedule(name: schedule.name, body: schedule.body) == schedule)
    let other = self.schedule(.every(seconds: 60))
    #expect(Schedule(name: other.name, body: other.body) == other)
    #expect(Schedule(name: other.name, body: Array(other.body.dropLast())) == nil)
    #expect(Schedule.id(of: other.name, at: 0) == JobID(trusted: "s@1970-01-01T00:00:00Z"))
    schedule.jitterSeconds = 60
    let delay = try #require(schedule.job(at: 1000).options?.runAt).milliseconds - 1_000_000
    #expect((0...60_000).contains(delay) && schedule.job(at: 1000) == schedule.job(at: 1000))
  }

  @Test(arguments: [Int64.min, -1, .max])
  func `a record with an extreme number is no schedule and no firing`(number: Int64) {
    let valid = schedule(.every(seconds: 60))
    var jittery = valid
    jittery.jitterSeconds = Int(number)
    let undated = Schedule(name: valid.name, timing: valid.timing, createdAt: number, job: valid.job)
    for invalid in [jittery, undated, schedule(.every(seconds: number))] {
      #expect(Schedule(name: valid.name, body: invalid.body) == nil)
    }
    var owing = Firing(time: 1, isDone: true)
    owing.owed = [Firing.Owed(node: "a", time: number)]
    for invalid in [owing, Firing(time: number, isDone: true), Firing(time: 1, isDone: true, formerJobTime: number)] {
      #expect(Firing(body: invalid.body) == nil)
    }
  }

  @Test func `a firing that a lost node has announced is kept until that node has made it`() throws {
    let (a, b) = (MemberName("a"), MemberName("b"))
    let announced = Firing(time: 10, isDone: false)
    // Whoever announced it makes it: nobody else owes it.
    #expect(Firing(time: 10, isDone: true).following((announced, a), at: a).owed.isEmpty)
    var next = Firing(time: 20, isDone: false).following((announced, a), at: b)
    #expect(next.owed == [Firing.Owed(node: "a", time: 10)])
    next = Firing(time: 20, isDone: true).following((next, b), at: b)
    next = Firing(time: 30, isDone: false).following((next, b), at: b)
    #expect(next.owed == [Firing.Owed(node: "a", time: 10)] && Firing(body: next.body) == next)
  }

  @Test func `firings that were missed are caught up as it says`() throws {
    for (catchUp, firings) in [(.none, [1600]), (.one, [1600]), (.all, [1100, 1200, 1300, 1400, 1500, 1600])]
      as [(Schedule.CatchUp, [Int64])]
    {
      var schedule = schedule(.every(seconds: 100))
      schedule.catchUp = catchUp
      #expect(schedule.due(after: nil, at: 1099) == nil)
      let due = try #require(schedule.due(after: nil, at: 1610))
      #expect(due.firings == firings && due.last == 1600, "\(catchUp)")
      #expect(schedule.due(after: Firing(time: 1600, isDone: true), at: 1699) == nil)
      // The last is too old as well.
      let late = try #require(schedule.due(after: Firing(time: 1600, isDone: true), at: 1890))
      #expect(late.firings == (catchUp == .none ? [] : catchUp == .one ? [1800] : [1700, 1800]) && late.last == 1800)
    }
    // What was fired before it was made, or had another timing, is another schedule's affair.
    #expect(schedule(.every(seconds: 100)).due(after: Firing(time: 10, isDone: true), at: 1050) == nil)
    // Ten years of seconds cost no more than the last of them.
    var busy = schedule(.cron(try CronExpression("* * * * * *"), zone: "UTC"))
    busy.catchUp = .all
    let due = try #require(busy.due(after: nil, at: 315_360_000))
    #expect(due.last == 315_360_000 && due.firings.count == 161)
  }
}
