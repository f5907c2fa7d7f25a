import Foundation
import Testing

@testable import Execution
@testable import Node
@testable import Registry
@testable import Services
@testable import Work

/// A release must read the handovers that earlier ones have recorded. Never change a recording.
@Suite struct HandoverTests {
  private func recording(_ name: String) throws -> [UInt8] {
    let folder = URL(fileURLWithPath: #filePath).deletingLastPathComponent().path
    let digits = Array(try String(contentsOfFile: "\(folder)/../../OldData/handover-\(name).txt", encoding: .utf8))
    return stride(from: 1, to: digits.count, by: 2).compactMap { UInt8(String(digits[$0 - 1...$0]), radix: 16) }
  }

  @Test(arguments: ["1", "1-0.6.0"]) func `version 1 is read`(name: String) throws {
    let handover = try Handover(wireBytes: recording(name))
    #expect(handover.session != nil && handover.listeners.count == 3)
    let own = try #require(handover.work.attempts.first)
    #expect(own.job.id.rawValue == "own" && own.number == 1 && own.root != nil)
    #expect(own.slot?.resources?.items == ["gpus": ["0"]])
    #expect(own.process.stdout.text == "a " && own.process.secrets == ["swordfish"])
    #expect(own.process.masks.first?.held.bytes == Array("sword".utf8))
    let leased = try #require(handover.work.peerJobs.first)
    #expect(leased.owner.rawValue == "n2" && leased.attempt.lease == leased.leased.lease)
    let replica = try #require(handover.work.replicas.first)
    #expect(replica.service.name.rawValue == "web" && replica.hasPermit && replica.isExclusive)
    #expect(replica.copy.status.state == .healthy && replica.copy.start?.workerKey != nil)
    #expect(replica.copy.start?.stdout.bytes == Array("half".utf8))
  }

  @Test func `the releases and wait_for of jobs and services are read`() throws {
    let work = try Handover(wireBytes: recording("1-0.6.0")).work
    #expect(work.attempts.first?.job.options?.waitFor == .all)
    let leased = try #require(work.peerJobs.first).attempt
    #expect(leased.number == 1 && leased.job.codeTree == "7ed570f9b8a5977788ad428918c0b648")
    let replica = try #require(work.replicas.first)
    #expect(replica.service.current.program.release?.id == "bf8b28587904")
    #expect(replica.copy.start?.job.codeTree == "4b82f41a09e45ee1db06748d1f2ad681")
  }

  @Test func `an unknown version is refused`() throws {
    var bytes = try recording("1")
    bytes[7] = 99
    #expect(throws: (any Error).self) { try Handover(wireBytes: bytes) }
  }
}
