import GossipSimulator
import TestKit
import Testing

@testable import Gossip

/// Members reap an entry at slightly different times, so those that still have it offer it to those that have not.
@SimulationThread @Suite("Entries that are reaped", .timeLimit(.minutes(5)))
struct ReapingTests {
  private let seed = Seed()
  /// Ages in seconds at which an entry is first heard of: ten minutes, and two seconds, before it is due.
  nonisolated static let ages = [600, 2].map { UInt32(GossipSettings.lan.reapAfter.components.seconds) - $0 }

  /// Returns a cluster whose members started seconds apart, and so do not reap at the same moment.
  private func start() -> Simulator {
    var simulator = Simulator(count: 1, seed: seed.value)
    for _ in 1..<15 {
      simulator.run(for: .seconds(2))
      simulator.join(by: 0)
    }
    simulator.run(for: .seconds(10))
    return simulator
  }

  @Test("a removed runner's claim does not circulate after its time", arguments: ages)
  func claim(age: UInt32) {
    var simulator = start()
    var claim = RunnerClaim(runner: "r", queue: "q", owner: Simulator.name(0), epoch: 2, revision: 1, state: .removed)
    claim.age = age
    simulator.claim(claim, by: 0)
    simulator.run(for: .seconds(10))
    if age == Self.ages[0] { #expect(simulator.living.allSatisfy { simulator.claims(at: $0).count == 1 }, "\(seed)") }
    simulator.run(for: .seconds(650))
    #expect(simulator.living.allSatisfy { simulator.claims(at: $0).isEmpty }, "\(seed)")
  }

  @Test("a member that has reaped a failed one does not learn of it again from gossip that was still under way")
  func member() {
    let name = MemberName("gone")
    var update = MemberUpdate(
      name: name, state: .failed, incarnation: Incarnation(1), profile: MemberProfile(address: MemberAddress("g:1")),
      source: MemberName("peer"))
    var swim = SWIM(name: MemberName("me"), profile: MemberProfile(address: MemberAddress("me:1")), seed: 1, now: .zero)
    update.age = Self.ages[0]
    _ = swim.receive(Packet(updates: [update]), from: MemberAddress("p:1"), at: .zero)
    #expect(swim[name]?.state == .failed)
    _ = swim.advance(to: .seconds(601))
    #expect(swim[name] == nil)
    // An update keeps the age that it had when it was queued.
    update.age = Self.ages[1]
    _ = swim.receive(Packet(updates: [update]), from: MemberAddress("p:1"), at: .seconds(602))
    #expect(swim[name] == nil)
  }

  @Test("a voter is remembered however long it is gone, but only with a store for each node", arguments: [true, false])
  func voter(keepsVoters: Bool) {
    var settings = GossipSettings.lan
    settings.keepsVoters = keepsVoters
    let (me, name) = (MemberName("me"), MemberName("gone"))
    var swim = SWIM(
      name: me, profile: MemberProfile(address: MemberAddress("me:1")), settings: settings, seed: 1, now: .zero)
    _ = swim.record(
      Record(kind: .voter, name: "gone", version: 1, author: me, body: Voters.State.voting.body), at: .zero)
    var update = MemberUpdate(
      name: name, state: .failed, incarnation: Incarnation(1), profile: MemberProfile(address: MemberAddress("g:1")),
      source: MemberName("peer"))
    update.age = Self.ages[0]
    _ = swim.receive(Packet(updates: [update]), from: MemberAddress("p:1"), at: .zero)
    _ = swim.advance(to: .seconds(601))
    #expect((swim[name] != nil) == keepsVoters)
  }

  @Test("a removal of any age ends an older claim")
  func oldRemoval() {
    var swim = SWIM(name: MemberName("me"), profile: MemberProfile(address: MemberAddress("me:1")), seed: 1, now: .zero)
    var claim = RunnerClaim(runner: "r", queue: "q", owner: MemberName("a"), epoch: 1, revision: 1, state: .running)
    _ = swim.claim(claim, at: .zero)
    (claim.epoch, claim.state, claim.age) = (2, .removed, .max)
    _ = swim.receive(Packet(claims: [claim]), from: MemberAddress("a:1"), at: .zero)
    #expect(swim.claim(of: "r")?.state == .removed)
  }
}
