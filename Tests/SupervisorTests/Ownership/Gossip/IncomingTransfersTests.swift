import JobFixtures
import Testing

@testable import Hosting
@testable import JobModel

struct IncomingTransfersTests {
  @Test func `one caller at a time resolves a transfer, until a write succeeds`() {
    let (id, record) = (TransferID.random(), JobRecord(job: sampleJob(), createdAt: .now))
    var transfers = IncomingTransfers([IncomingJob(transfer: id, record: record, giver: NodeName(trusted: "m"))])
    for isWritten in [false, true] {
      let attempts = [transfers.beginResolving(id), transfers.beginResolving(id)]
      #expect(attempts == [true, false])
      transfers.endResolving(id, isWritten: isWritten)
    }
    #expect(transfers[id] == nil)
  }

  @Test func `a staged job is found by its runner and its id until its last transfer is resolved`() {
    let (giver, other) = (NodeName(trusted: "m"), NodeName(trusted: "o"))
    let (job, stranger) = (sampleJob(), sampleJob("k", runner: "s"))
    let staged = [(job, giver), (job, other), (stranger, giver)].map { job, giver in
      IncomingJob(transfer: .random(), record: JobRecord(job: job, createdAt: .now), giver: giver)
    }
    var transfers = IncomingTransfers(staged)
    #expect(transfers.unresolved(from: giver, of: job.runner) == [staged[0].transfer])
    #expect(transfers.unresolved(from: giver).count == 2)
    transfers.endResolving(staged[0].transfer, isWritten: true)
    #expect(transfers.contains(job.runner) && transfers.giver(of: job.id) == other)
    transfers.endResolving(staged[1].transfer, isWritten: true)
    #expect(!transfers.contains(job.runner) && transfers.giver(of: job.id) == nil)
    #expect(transfers.contains(stranger.runner))
  }
}
