import Testing

@testable import JobModel

struct PeerLeaseTests {
  private func lease(silence: Int, watched: Int = 100) -> PeerLease {
    PeerLease(
      session: 1, node: NodeName(trusted: "n"), beat: 1, length: .seconds(10), silence: .seconds(silence),
      watched: .seconds(watched), connection: 1)
  }

  @Test func `a lease ends early only if its holder reports that it is over`() {
    #expect(lease(silence: 9).verdict(isPresent: false) == .wait)
    #expect(lease(silence: 10).verdict(isPresent: false) == .end)
    #expect(lease(silence: 9).verdict(after: .unknown) == .wait)
    #expect(lease(silence: 99).verdict(after: .inForce) == .wait)
    #expect(lease(silence: 0).verdict(after: .over) == .end)
  }

  @Test func `a live holder is asked after half the lease, unless the observer has just connected`() {
    #expect(lease(silence: 4).verdict(isPresent: true) == .wait)
    #expect(lease(silence: 5, watched: 8).verdict(isPresent: true) == .ask)
    #expect(lease(silence: 5, watched: 7).verdict(isPresent: true) == .wait)
  }
}
