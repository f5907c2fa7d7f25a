import Gossip
import TestKit
import Testing

@testable import Services

@Suite struct ServicePinTests {
  private let nodes = ["a", "b", "c", "d"].map { NodeName(trusted: $0) }

  /// Nodes that learn of pins late, and keep their copy while they are cut off. None has a lease.
  private struct History {
    let nodes: [NodeName]
    var pin = ServicePin()
    var site = ServiceSite(serviceID: 1)
    var known: [NodeName: (pin: ServicePin, site: ServiceSite)] = [:]
    var cutOff: Set<NodeName> = []
    var running: Set<NodeName> = []

    mutating func step(at node: NodeName, learns: Bool) {
      if learns, !cutOff.contains(node) { known[node] = (pin, site) }
      guard let (pin, site) = known[node], pin.node == node else {
        running.remove(node)
        return
      }
      let hasPermit = pin.unconfirmedNodes(site).allSatisfy { former in
        cutOff.isDisjoint(with: [node, former]) && known[former]?.pin.id == pin.id && !running.contains(former)
      }
      guard pin.isHeld(by: node, site) || hasPermit else { return }
      running.insert(node)
      known[node]?.site.noteStart(on: node, under: pin)
      if !cutOff.contains(node), pin == self.pin { self.site.noteStart(on: node, under: pin) }
    }
  }

  @Test func `a repinned service never runs twice, and reaches its last node`() {
    for seed in TestSeed.values(50) {
      var random = SeededGenerator(seed: seed)
      var history = History(nodes: nodes)
      history.pin.move(to: nodes[0], site: history.site, id: 1)
      for round in 2..<600 {
        let node = nodes.randomElement(using: &random)!
        switch Int.random(in: 0..<12, using: &random) {
        case 0: history.pin.move(to: node, site: history.site, id: round)
        case 1: history.cutOff.formSymmetricDifference([node])
        default: history.step(at: node, learns: Bool.random(using: &random))
        }
        #expect(history.running.count <= 1, "seed \(seed)")
      }
      history.cutOff = []
      for node in nodes + nodes { history.step(at: node, learns: true) }
      #expect(Array(history.running) == [history.pin.node], "seed \(seed)")
    }
  }

  @Test func `a service that fails everywhere tries three nodes, and then stays on its first`() {
    for seed in TestSeed.values(20) {
      var random = SeededGenerator(seed: seed)
      let candidates = Array(nodes.shuffled(using: &random).prefix(Int.random(in: 1...4, using: &random)))
      var site = ServiceSite(serviceID: 1)
      var visits: [NodeName] = []
      for _ in 0..<6 {
        visits.append(site.preferred(among: candidates, epoch: 1)[0])
        site.noteFailing(on: visits.last!, epoch: 1)
      }
      let tried = Array(candidates.prefix(3))
      #expect(visits == tried + Array(repeating: tried[0], count: 6 - tried.count), "seed \(seed)")
      site.noteFailing(on: candidates[0], epoch: 2)
      #expect(site.avoids(candidates[0], epoch: 2) && !site.avoids(candidates[0], epoch: 3))
    }
  }
}
