import Testing

@testable import PostgresJobStore

struct LeaseTests {
  @Test func `a renewal counts from when it was sent, unless the lease was declared over since`() {
    let zero = ContinuousClock.now
    func at(_ second: Int) -> ContinuousClock.Instant { zero + .seconds(second) }
    var lease = Lease(length: .seconds(10))
    #expect(lease.renewed(sent: at(0), now: at(8)) == nil)
    #expect(lease.renewed(sent: at(1), now: at(8)) == at(9))
    #expect(lease.declareOver(now: at(8)) == false)
    lease.lose("expired")
    #expect(lease.declareOver(now: at(10)) == true)
    #expect(lease.renewed(sent: at(10), now: at(12)) == nil)
    #expect(lease.renewed(sent: at(11), now: at(12)) == at(19))
  }
}
