import Foundation
import JobStoreConformance
import Testing

@testable import JobModel
@testable import StoreTransfer

@Suite struct ExportCoverageTests {
  @Test func `a whole job survives a line of an export and a peer link`() throws {
    var record = JobRecord(
      job: .sample("j"), status: .failed, attempt: 3, createdAt: .at(1), updatedAt: .at(4), startedAt: .at(2),
      completedAt: .at(3), result: .error("no"), notBefore: .at(2), unmetDependencies: [JobID(trusted: "k")])
    record.interruptions = 1
    let output = JobOutput(
      stdout: [0, 255], stderr: [1, 2], stdoutDropped: 3, stderrDropped: 4, stdoutTailBytes: 1, stderrTailBytes: 2)
    let job = WholeJob(
      record: record, output: output, history: JobEvent.creation(of: record, at: NodeName(trusted: "né")).text(),
      pieces: [AttemptPiece(attempt: 2, piece: OutputPiece(number: 5, output: output))])
    #expect(try WholeJob(ExportFields(.exported(job), "the job")) == job)
    #expect(try WholeJob(wireBytes: job.wireBytes) == job)
  }
}
