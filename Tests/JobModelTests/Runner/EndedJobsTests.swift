import Testing

@testable import JobModel

struct EndedJobsTests {
  @Test func `only final statuses are counted, each separately`() {
    var jobs = EndedJobs()
    jobs.add(.failed, 2)
    for status in JobStatus.allCases { jobs.add(status) }
    let sum = jobs + jobs
    #expect([sum.completed, sum.failed, sum.timeout, sum.total] == [2, 6, 2, 10])
  }
}
