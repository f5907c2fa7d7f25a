import GossipSimulator
import TestKit
import Testing

@testable import Gossip

/// Members that no other can call, as packets tell it.
@SimulationThread @Suite("Members that nobody can call", .timeLimit(.minutes(5)))
struct IsolationTests {
  private let seed = Seed()

  private func say(_ isIsolated: Bool, by number: Int, _ simulator: inout Simulator) {
    let subject = SWIM.isolationSubject(of: Simulator.name(number))
    simulator.record(
      Record(
        kind: subject.kind, name: subject.name, version: simulator[number].date, author: Simulator.name(number),
        isRemoved: !isIsolated, body: []), by: number)
  }

  @Test("are known to all, until they say that somebody can")
  func known() throws {
    var simulator = Simulator(count: 5, seed: seed.value)
    simulator.joinAll()
    simulator.run(for: .seconds(10))
    for number in [1, 3] { say(true, by: number, &simulator) }
    _ = try #require(
      simulator.run(atMost: .seconds(10)) { simulator in
        simulator.living.allSatisfy { simulator[$0].isolated == [Simulator.name(1), Simulator.name(3)] }
      }, "\(seed)")
    simulator.run(for: .seconds(1))
    say(false, by: 1, &simulator)
    _ = try #require(
      simulator.run(atMost: .seconds(10)) { simulator in
        simulator.living.allSatisfy { simulator[$0].isolated == [Simulator.name(3)] }
      }, "\(seed)")
  }
}
