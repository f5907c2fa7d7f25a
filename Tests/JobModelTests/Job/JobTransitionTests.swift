import Testing

@testable import JobModel

struct JobTransitionTests {
  private let now = Timestamp(milliseconds: 1)

  private func record(after steps: JobTransition...) throws -> JobRecord {
    let job = Job(
      id: JobID(trusted: "j"), callerID: "", contextID: "", payload: "", runner: RunnerName(trusted: "r"),
      executor: .shell)
    return try steps.reduce(JobRecord(job: job, status: .queued, createdAt: now)) { try $1.apply(to: $0) }
  }

  @Test func `a start counts as an attempt unless the job is put back`() throws {
    #expect(try record(after: .start(at: now), .requeue(at: now), .start(at: now)).attempt == 2)
    #expect(try record(after: .start(at: now), .putBack(at: now), .start(at: now)).attempt == 1)
  }

  @Test func `a job finishes once, and a retry clears its result`() throws {
    let end = JobTransition.finish(.failed, .error("no"), nil, at: now)
    #expect(throws: JobStoreError.wrongState(JobID(trusted: "j"), .failed)) { try record(after: end, end) }
    #expect(try record(after: end, .retry(at: now)).result == nil)
  }
}
