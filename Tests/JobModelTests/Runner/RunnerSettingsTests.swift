import JobFixtures
import Testing

@testable import JobModel

struct RunnerSettingsTests {
  @Test func `a retry respects the attempt limit and the deadline of the job`() {
    let settings = RunnerSettings(name: RunnerName(trusted: "r"), queue: QueueName(trusted: "q"), retryOn: [.failed])
    var options = JobOptions()
    func next(after attempt: Int) -> Int64? {
      let record = JobRecord(job: sampleJob(options: options), attempt: attempt, createdAt: Timestamp(milliseconds: 0))
      return settings.nextAttempt(of: record, after: .exitStatus(1), fraction: 0, at: record.createdAt)?.milliseconds
    }
    #expect(next(after: 2) == 2000)
    #expect(next(after: 3) == nil)
    options.retry.maxAttempts = 4
    #expect(next(after: 3) == 4000)
    options.startBefore = Timestamp(milliseconds: 4000)
    #expect(next(after: 3) == nil)
  }
}
