import Foundation
import JobStoreConformance
import SupervisorAPI
import Testing

@testable import Gossip
@testable import JobModel
@testable import StoreTransfer

@Suite struct ExportCoverageTests {
  @Test func `every kind of record is exported or listed as derived`() throws {
    var kinds = Set((0...UInt8.max).filter { SupervisorAPI.recordRules.knows(RecordKind(rawValue: $0)) })
    // A kind also works without a rule, so look for the declarations too.
    let sources = URL(fileURLWithPath: #filePath).deletingLastPathComponent().path + "/../../Sources"
    for path in try FileManager.default.subpathsOfDirectory(atPath: sources) where path.hasSuffix(".swift") {
      let text = try String(contentsOfFile: "\(sources)/\(path)", encoding: .utf8)
      let arguments = text.components(separatedBy: "RecordKind(rawValue: ").dropFirst()
      kinds.formUnion(arguments.compactMap { UInt8($0.prefix(while: \.isNumber)) })
    }
    let listed = Array(ExportCoverage.exportedKinds.keys) + ExportCoverage.derivedKinds.keys
    #expect(listed.sorted() == kinds.sorted())
  }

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
