import JobModel
import Testing

@testable import Catalog

struct ScheduledTimeTests {
  private func firings(_ cron: String, in zone: String, from: String, to: String) throws -> [String] {
    let job = Job(
      id: JobID(trusted: "s"), callerID: "c", contextID: "", payload: "p", runner: RunnerName(trusted: "r"),
      executor: .shell)
    let schedule = Schedule(
      name: ScheduleName(trusted: "s"), timing: .cron(try CronExpression(cron), zone: zone), createdAt: 0, job: job)
    let terms = Backfill.Terms(
      firstDay: try #require(TimeText.day(from)), lastDay: try #require(TimeText.day(to)), parallel: 1, reruns: false)
    return schedule.firings(in: terms, until: 1_800_000_000).map { time in
      let variables = schedule.job(at: time).environment
      #expect(variables[ScheduledTime.dateVariable] == variables[ScheduledTime.variable].map { String($0.prefix(10)) })
      return variables[ScheduledTime.variable] ?? ""
    }
  }

  @Test func `each day has one firing through both changes of the clock`() throws {
    #expect(
      try firings("30 2 * * *", in: "Europe/Berlin", from: "2026-03-28", to: "2026-03-30") == [
        "2026-03-28T02:30:00+01:00", "2026-03-29T03:00:00+02:00", "2026-03-30T02:30:00+02:00",
      ])
    #expect(
      try firings("30 2 * * *", in: "Europe/Berlin", from: "2026-10-25", to: "2026-10-26") == [
        "2026-10-25T02:30:00+02:00", "2026-10-26T02:30:00+01:00",
      ])
  }

  @Test(arguments: [("America/St_Johns", "-03:30"), ("Pacific/Kiritimati", "+14:00"), ("UTC", "+00:00")])
  func `a period has the days of the schedule's zone`(zone: String, offset: String) throws {
    #expect(
      try firings("0 0,23 * * *", in: zone, from: "2026-01-05", to: "2026-01-05") == [
        "2026-01-05T00:00:00\(offset)", "2026-01-05T23:00:00\(offset)",
      ])
  }

  @Test func `a period ends now, and its search at the limit`() throws {
    #expect(try firings("@daily", in: "UTC", from: "2027-01-14", to: "2030-01-01").count == 2)
    #expect(try firings("* * * * * *", in: "UTC", from: "1970-01-01", to: "2026-01-01").count == 10_001)
  }
}
