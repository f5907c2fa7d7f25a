import Testing

@testable import Gossip
@testable import JobModel
@testable import Placement

struct OwnerRepairsTests {
  private let name = RunnerName(trusted: "r")

  /// Returns what n1 saves after a mismatch has lasted. n2 is alive, and n3 has failed.
  private func repair(
    row epoch: UInt64?, claim: (owner: String, epoch: UInt64, state: RunnerClaimState), isMine: Bool = true,
    changing: Set<RunnerName> = [], leaseholder: String = "n2"
  ) -> RegisteredRunner? {
    let (me, queue, start) = (NodeName(trusted: "n1"), QueueName(trusted: "q"), ContinuousClock.now)
    var ownership = Ownership(me: me, preferences: [queue: me])
    for (member, state) in [("n1", MemberState.alive), ("n2", .alive), ("n3", .failed)] {
      let profile = MemberProfile(address: MemberAddress("127.0.0.1:1"))
      ownership.learn(
        Member(name: MemberName(member), profile: profile, incarnation: Incarnation(1), state: state, since: .zero))
    }
    ownership.learn(
      RunnerClaim(
        runner: "r", queue: "q", owner: MemberName(claim.owner), epoch: claim.epoch, revision: 1, state: claim.state),
      at: start)
    let rows = epoch.map {
      [
        OwnedRunner(
          runner: RegisteredRunner(name: name, queue: queue, epoch: $0), owner: me, isAlive: true, isMine: isMine)
      ]
    }
    var repairs = OwnerRepairs()
    let results = [0, 1, 10].map {
      repairs.due(
        rows ?? [], ownership, changing: changing, leaseholders: [NodeName(trusted: leaseholder)],
        at: start + .seconds($0))
    }
    #expect(results[0].isEmpty && results[1].isEmpty, "a read may be older than a claim")
    return results[2].first
  }

  @Test func `the row's owner overtakes a lost move, stop or removal`() {
    #expect(repair(row: 1, claim: ("n2", 4, .running))?.epoch == 5)
    #expect(repair(row: 2, claim: ("n2", 2, .running))?.epoch == 3)
    #expect(repair(row: 2, claim: ("n1", 2, .stopped))?.isStopped == true)
    #expect(repair(row: 1, claim: ("n1", 2, .removed))?.epoch == 3)
  }

  @Test func `a lost registration is saved by its owner, or by that node's successor`() {
    #expect(repair(row: nil, claim: ("n1", 1, .running))?.epoch == 2)
    #expect(repair(row: nil, claim: ("n3", 1, .running))?.epoch == 2)
    #expect(repair(row: nil, claim: ("n2", 1, .running)) == nil)
  }

  @Test func `ordinary changes need no repair`() {
    #expect(repair(row: 2, claim: ("n1", 2, .running)) == nil)
    #expect(repair(row: 3, claim: ("n2", 2, .running)) == nil)
    #expect(repair(row: 1, claim: ("n2", 4, .running), isMine: false) == nil)
    #expect(repair(row: nil, claim: ("n1", 2, .removed)) == nil)
    #expect(repair(row: nil, claim: ("n1", 1, .running), changing: [name]) == nil)
    #expect(repair(row: nil, claim: ("n3", 1, .running), leaseholder: "n3") == nil)
  }
}
