import JobFixtures
import Testing

@testable import JobModel

struct JobMeasurementsTests {
  @Test func `only a job that fails after a retry counts as exhausted`() {
    let measurements = JobMeasurements()
    for (status, attempt) in [(JobStatus.failed, 1), (.completed, 2), (.failed, 2)] {
      let record = JobRecord(job: sampleJob(), status: status, attempt: attempt, createdAt: .now, completedAt: .now)
      measurements.started(record)
      measurements.ended(record)
    }
    #expect([measurements.attempts.all, measurements.attempts.again, measurements.exhausted] == [3, 2, 1])
  }
}
