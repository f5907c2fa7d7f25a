import JobModel
import Testing

@testable import PostgresJobStore

struct EndedCountsTests {
  @Test(arguments: [(9_999, 0, 0), (10_000, 49, 1), (10_000, 50, 0), (20_000, 99, 1)])
  func `larger counts stay cached longer`(total: Int, ageMilliseconds: Int, cached: Int) {
    let (runner, now) = (RunnerName(trusted: "r"), ContinuousClock.now)
    var (counts, jobs) = (EndedCounts(), EndedJobs())
    jobs.add(.completed, total)
    counts.note([runner: jobs], at: now)
    let fresh = counts.fresh(of: [runner], at: now + .milliseconds(ageMilliseconds))
    #expect(fresh.count == cached)
  }
}
