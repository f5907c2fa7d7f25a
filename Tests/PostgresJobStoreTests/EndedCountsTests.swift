import JobModel
import Testing

@testable import PostgresJobStore

struct EndedCountsTests {
  private let first = RunnerName(trusted: "a")
  private let second = RunnerName(trusted: "b")
  private let now = ContinuousClock.now

  private func jobs(_ count: Int) -> EndedJobs {
    var jobs = EndedJobs()
    jobs.add(.completed, count)
    return jobs
  }

  @Test(arguments: [(9_999, false), (10_000, true)])
  func `a capped count is never reused`(total: Int, isLarge: Bool) {
    var counts = EndedCounts()
    counts.noteCapped([first: jobs(total)], took: .seconds(1), at: now)
    #expect(counts.isDue(first, at: now) && counts.isLarge(first) == isLarge && counts[first]?.isLowerBound == isLarge)
  }

  @Test func `exact counts together take a tenth of the time`() {
    var counts = EndedCounts()
    for runner in [first, second] { counts.noteExact([runner: jobs(50_000)], took: .seconds(2), at: now) }
    #expect(!counts.isDue(first, at: now + .seconds(17)) && counts.isDue(first, at: now + .seconds(18)))
    #expect(!counts.isDue(second, at: now + .seconds(35)) && counts.isDue(second, at: now + .seconds(36)))
    // A lower bound does not replace an exact count.
    counts.noteCapped([first: jobs(10_000)], took: .zero, at: now)
    #expect(counts[first]?.total == 50_000)
  }

  @Test func `many small counts are reused too`() {
    var counts = EndedCounts()
    let runners = (0..<20).map { RunnerName(trusted: "r\($0)") }
    counts.noteCapped(Dictionary(uniqueKeysWithValues: runners.map { ($0, jobs(5000)) }), took: .seconds(1), at: now)
    #expect(!counts.isDue(runners[0], at: now + .seconds(8)) && counts.isDue(runners[0], at: now + .seconds(9)))
  }
}
