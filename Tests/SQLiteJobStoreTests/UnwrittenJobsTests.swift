import JobModel
import JobStoreConformance
import Testing

@testable import SQLiteJobStore

@Suite("Jobs with steps that are not on disk")
struct UnwrittenJobsTests {
  private let record = JobRecord.created(.sample("job"))
  private var id: JobID { record.job.id }

  /// Steps of the job, with a caller who is told at the end.
  private func withSteps(
    _ kinds: PendingStep.Kind..., body: ([PendingStep]) throws(JobStoreError) -> Void
  ) async throws(JobStoreError) {
    let answer = await withCheckedContinuation { continuation in
      do throws(JobStoreError) {
        try body(kinds.map { PendingStep(id: id, kind: $0, position: nil, waiter: .single(continuation)) })
        continuation.resume(returning: .success(record))
      } catch {
        continuation.resume(returning: .failure(error))
      }
    }
    _ = try answer.get()
  }

  @Test("readers get what is on disk, and steps are checked against the newest")
  func states() async throws {
    try await withSteps(.create(record, nil), .delete) { steps throws(JobStoreError) in
      var jobs = UnwrittenJobs()
      #expect(jobs.onDisk(id) == nil)
      try jobs.add(steps[0], onDisk: nil)
      #expect(jobs.onDisk(id) == .some(nil))
      #expect(jobs.isReplacing(id))
      #expect(throws: JobStoreError.conflict(id)) { try jobs.add(steps[0], onDisk: nil) }
      #expect(jobs.markCommitted(id, record) == nil)
      #expect(!jobs.isReplacing(id))
      try jobs.add(steps[1], onDisk: nil)
      #expect(jobs.onDisk(id) == record)
      #expect(jobs.isReplacing(id))
      #expect(jobs.end(steps[0]) == record)
      #expect(jobs.markCommitted(id, nil) == record)
      #expect(!jobs.isEmpty)
      #expect(jobs.end(steps[1]) == nil)
      #expect(jobs.isEmpty)
    }
  }

  @Test("a refused step leaves nothing behind")
  func refused() async throws {
    try await withSteps(.delete) { steps in
      var jobs = UnwrittenJobs()
      #expect(throws: JobStoreError.notFound(id)) { try jobs.add(steps[0], onDisk: nil) }
      #expect(jobs.isEmpty)
    }
  }
}
