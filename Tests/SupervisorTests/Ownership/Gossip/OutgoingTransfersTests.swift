import JobFixtures
import Testing

@testable import Hosting
@testable import JobModel

struct OutgoingTransfersTests {
  @Test func `a claimed offer cannot be withdrawn, and its move is kept until it is forgotten`() {
    var transfers = OutgoingTransfers()
    let (job, peer, claimed, open) = (sampleJob(), NodeName(trusted: "m"), TransferID.random(), TransferID.random())
    transfers.offer(JobRecord(job: job, createdAt: .now), to: peer, as: claimed)
    transfers.offer(JobRecord(job: sampleJob("k"), createdAt: .now), to: peer, as: open)
    _ = transfers.claim(claimed)
    transfers.withdraw(job.runner)
    let claims = [transfers.claim(claimed), transfers.claim(open)]
    #expect(claims == [.wait, .notMoved])
    transfers.decided(claimed, isMoved: true)
    #expect(transfers.receiver(of: job.id) == peer)
    #expect(transfers.hasMoved)
    let runners = transfers.forget([claimed])
    #expect(runners == [job.runner] && !transfers.hasMoved)
    #expect(transfers.receiver(of: job.id) == nil)
  }
}
