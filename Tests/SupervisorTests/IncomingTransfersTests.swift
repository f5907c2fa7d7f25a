import Testing

@testable import Supervisor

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
}
