import JobModel
import JobStoreConformance
import Testing

@testable import SQLiteJobStore

struct JobRowTests {
  @Test func `output gets a row only if the result does not already contain it`() {
    let record = JobRecord(job: .sample("j"), status: .completed, createdAt: .at(0), result: .success("a"))
    #expect(JobRow.outputValues(record, JobOutput(stdout: [0x61])) == nil)
    let outputs = [
      JobOutput(stdout: [0xFF]), JobOutput(stdout: [0x61], stderr: [1]), JobOutput(stdout: [0x61], stderrDropped: 1),
    ]
    for output in outputs { #expect(JobRow.outputValues(record, output) != nil) }
  }
}
