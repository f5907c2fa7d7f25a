import Testing

@testable import Hosting
@testable import JobModel
@testable import Registry

@Suite(.timeLimit(.minutes(5))) struct PeerLeasesTests {
  @Test func `only expired leases are ended, and a node reports only on its own`() async throws {
    try await withRegistry { registry, store in
      let leases = PeerLeases(registry.router.core, store)
      let observed = [9, 10].map { (seconds: Int64) in
        PeerLease(
          session: seconds, node: NodeName(trusted: "m"), beat: 1, length: .seconds(10), silence: .seconds(seconds),
          watched: .seconds(60), connection: 1)
      }
      await store.report(.init(leases: observed))
      await leases.tryToEndLeases()
      #expect(await store.shared.leases == [observed[0]])
      #expect(await leases.leaseState(1) == .inForce)
      await store.report(.init(isLeaseOver: true))
      #expect(await leases.leaseState(1) == .over)
      #expect(await leases.leaseState(9) == .unknown)
    }
  }
}
