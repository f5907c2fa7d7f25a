import Testing

@testable import JobModel

struct JobTimingTests {
  @Test func `only a job with a constraint on its start has a timing`() {
    var options = JobOptions()
    options.retry.maxAttempts = 3
    #expect(JobTiming(options, notBefore: nil) == nil)
    options.priority = -4
    #expect(JobTiming(options, notBefore: nil)?.priority == -4)
    #expect(JobTiming(nil, notBefore: Timestamp(milliseconds: 7))?.notBefore?.milliseconds == 7)
  }
}
