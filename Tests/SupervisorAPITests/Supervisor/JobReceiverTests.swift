import Foundation
import Supervisor
import TestKit
import Testing

@testable import Hosting
@testable import JobModel
@testable import Registry

@Suite(.timeLimit(.minutes(5))) struct JobReceiverTests {
  @Test func `jobs that a returning giver confirms start in their queue order`() async throws {
    try await TestNode.run { node async throws in
      let receiver = try #require(node.registry.ownership as? GossipOwnership).receiver
      try await node.register("serial", queue: "serial")
      let directory = TemporaryDirectory()
      let staged = (1...6).map { number in
        let job = Job(
          id: JobID(trusted: "j\(number)"), callerID: "c", contextID: "x",
          payload: "printf \(number) >>\(directory.path)/runs", runner: RunnerName(trusted: "serial"),
          executor: ExecutorName(trusted: "shell"))
        let record = JobRecord(job: job, status: .queued, createdAt: .now, position: Int64(number))
        return IncomingJob(transfer: .random(), record: record, giver: NodeName(trusted: "n2"))
      }
      try await node.store.keep(staged)
      await receiver.restore(staged)
      try await receiver.confirm(staged.reversed().map(\.transfer))
      for job in staged { _ = try await node.registry.jobs.result(job.record.job.id) }
      #expect(try String(contentsOfFile: "\(directory.path)/runs", encoding: .utf8) == "123456")
    }
  }

  @Test func `a staged job is in transit until its giver confirms the move`() async throws {
    try await TestNode.run { node async throws in
      let receiver = try #require(node.registry.ownership as? GossipOwnership).receiver
      let (job, id) = (sampleJob(), TransferID.random())
      let staged = IncomingJob(
        transfer: id, record: JobRecord(job: job, createdAt: .now), giver: NodeName(trusted: "n2"))
      try await node.store.keep([staged])
      await receiver.restore([staged])
      await #expect(throws: SupervisorError.moving(job.id, to: NodeName(trusted: "n1"))) {
        try await node.registry.jobs.summary(job.id)
      }
      // A giver repeats a confirmation whose response was lost.
      for _ in 0..<2 { try await receiver.confirm([id]) }
      let summary = try await node.registry.jobs.summary(job.id)
      #expect(summary.status == .created)
    }
  }
}
