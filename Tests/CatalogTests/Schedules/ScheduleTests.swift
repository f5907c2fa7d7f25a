import Foundation
import Gossip
import Testing

@testable import Catalog
@testable import JobModel

@Suite("Schedules", .timeLimit(.minutes(5)))
struct ScheduleTests {
  private func schedule(_ timing: Schedule.Timing) -> Schedule {
    Schedule(
      name: ScheduleName(trusted: "s"), timing: timing, createdAt: 1000,
      job: Job(
        id: JobID(trusted: "s"), callerID: "c", contextID: "", payload: "p", runner: RunnerName(trusted: "r"),
        executor: .shell))
  }

  @Test(arguments: Schedule.Overlap.allCases)
  func `warn_after is stored with any overlap policy`(overlap: Schedule.Overlap) {
    var schedule = schedule(.every(seconds: 60))
    (schedule.overlap, schedule.warnAfterSeconds) = (overlap, 30)
    #expect(Schedule(name: schedule.name, body: schedule.body) == schedule)
  }

  @Test func `a gap counts every missed firing`() throws {
    let cron = schedule(.cron(try CronExpression("*/10 * * * * *"), zone: "UTC"))
    for schedule in [schedule(.every(seconds: 10)), cron] {
      let gap = FiringGap(of: schedule, after: Firing(time: 1100, isDone: true), through: 1160, extending: nil)
      #expect(gap.count == 6 && gap.latestTimes(of: schedule) == [1110, 1120, 1130, 1140, 1150, 1160])
      let longer = FiringGap(of: schedule, after: Firing(time: 1160, isDone: true), through: 2100, extending: gap)
      #expect(longer.count == 100 && !longer.hasMore && longer.latestTimes(of: schedule).count == 20)
      #expect(
        FiringGap(of: schedule, after: Firing(time: 1170, isDone: true), through: 1180, extending: gap).count == 1)
    }
    #expect(FiringGap(of: cron, after: nil, through: 315_360_000, extending: nil).hasMore)
  }

  @Test func `three failures are a problem with hourly reminders, until a success`() {
    var (streak, told) = (FailureStreak(), [Int64]())
    for time in stride(from: Int64(600), through: 10_000, by: 600) {
      if !streak.isContinued(at: time) || streak.isReminder(at: time) { told.append(time) }
      streak.update(failures: [time], lastSuccess: nil)
      #expect(streak.isProblem == (time >= 1800))
    }
    #expect(told == [600, 1200, 1800, 5400, 9000])
    streak.update(failures: [9600, 10_800], lastSuccess: 10_200)
    #expect(streak.times == [10_800] && !streak.isContinued(at: 11_400))
  }

  @Test func `a schedule comes back from its record`() throws {
    var schedule = schedule(.cron(try CronExpression("@daily"), zone: "Europe/Berlin"))
    (schedule.jitterSeconds, schedule.overlap, schedule.catchUp) = (7, .replace, .all)
    schedule.isPaused = true
    #expect(Schedule(name: schedule.name, body: schedule.body) == schedule)
    let other = self.schedule(.every(seconds: 60))
    #expect(Schedule(name: other.name, body: other.body) == other)
    #expect(Schedule(name: other.name, body: Array(other.body.dropLast(2))) == nil)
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
    #expect(due.last == 315_360_000 && due.firings.count == 161 && due.dropped == due.firings[0] - 1)
    // The 13 firings that are on time do not count towards the 100.
    var frequent = schedule(.every(seconds: 5))
    frequent.catchUp = .all
    #expect(frequent.due(after: nil, at: 100_000)?.firings.count == 113)
  }
}
