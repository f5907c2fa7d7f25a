import Gossip
import TestKit
import Testing

@testable import Services

@Suite struct ServicePlacementTests {
  private struct Machine {
    var isEligible = true
    var isFull = false
    var hasDirectory = true
    var breaksProgram = false
  }

  /// One service in a cluster whose records replicate immediately.
  private struct History {
    var machines: [NodeName: Machine] = [:]
    var owner = NodeName(trusted: "n0")
    var epoch: UInt64 = 1
    var site = ServiceSite(serviceID: 1)
    var override: PlacementOverride?
    /// Where it is healthy.
    var host: NodeName?
    /// Where its directory has the latest data, by the test's own account.
    var home: NodeName?
    let hasDirectory: Bool
    /// Limits the search, as a bad implementation might.
    var mostTargets = Int.max

    var eligible: [NodeName] { machines.filter(\.value.isEligible).keys.sorted() }

    var placement: ServicePlacement {
      ServicePlacement(
        runner: RunnerName(trusted: "r"), epoch: epoch, owner: owner, candidates: eligible, fitting: eligible,
        needsResources: true, hasDirectory: hasDirectory, site: site, override: override)
    }

    func admits(_ node: NodeName) -> Bool {
      node == host || !machines[node]!.isFull && (!hasDirectory || machines[node]!.hasDirectory)
    }

    func canRun(_ node: NodeName) -> Bool { admits(node) && !machines[node]!.breaksProgram }

    mutating func moveRunner(to node: NodeName) { if node != owner { (owner, epoch) = (node, epoch + 1) } }

    mutating func settle() {
      for round in 1...40 {
        let placement = placement
        if placement.node != host { host = nil }
        guard let node = placement.node else { return }
        var seen = ServicePlacement.Observation(condition: round % 20 == 0 ? .overdue : .blocked)
        if admits(node) { seen = .init(condition: canRun(node) ? .healthy : .failing, hasLaunched: true) }
        if canRun(node) { host = node }
        if hasDirectory, canRun(node) || home == nil && admits(node) { home = node }
        let review = placement.review(at: node, seen)
        site = review.site
        if placement.hasLapsedOverride { override = nil }
        if let target = review.targets.prefix(mostTargets).first(where: admits) {
          override = PlacementOverride(serviceID: 1, node: target, epoch: epoch)
        }
      }
    }
  }

  /// Returns the rules that a random history breaks.
  private func violations(seed: UInt64, mostTargets: Int = .max) -> Set<String> {
    var random = SeededGenerator(seed: seed)
    func chance(_ percent: Int) -> Bool { Int.random(in: 0..<100, using: &random) < percent }
    var history = History(hasDirectory: chance(50), mostTargets: mostTargets)
    func join() {
      let isBroken = history.machines.values.count(where: \.breaksProgram) < 2 && chance(15)
      history.machines[NodeName(trusted: "n\(history.machines.count)")] = Machine(
        isFull: chance(60), hasDirectory: chance(50), breaksProgram: isBroken)
    }
    for _ in 0..<Int.random(in: 1...8, using: &random) { join() }
    var found: Set<String> = []
    for _ in 0..<60 {
      let (before, node) = (history, history.machines.keys.sorted().randomElement(using: &random)!)
      switch Int.random(in: 0..<6, using: &random) {
      case 0: if history.machines.count < 10 { join() }
      case 1: history.machines[node]!.isEligible.toggle()
      case 2: if history.machines[node]!.isEligible { history.moveRunner(to: node) }
      case 3:
        history.machines[node]!.hasDirectory.toggle()
        if history.hasDirectory, history.host == node { history.host = nil }
      default: history.machines[node]!.isFull.toggle()
      }
      if !history.eligible.contains(history.owner), let heir = history.eligible.randomElement(using: &random) {
        history.moveRunner(to: heir)
      }
      history.settle()
      let isHeld = history.hasDirectory && history.placement.node == history.home
      if history.host == nil, !isHeld, history.eligible.contains(where: history.canRun) { found.insert("it is down") }
      guard history.epoch == before.epoch, let former = before.placement.node, history.eligible.contains(former) else {
        continue
      }
      if before.home == former, history.placement.node != former { found.insert("it has left its data") }
      // Without an override, a service that has left a broken owner goes by a hash of the nodes.
      let isSticky = before.override != nil || former == before.owner
      if before.host == former, isSticky, history.placement.node != former { found.insert("it has moved needlessly") }
    }
    return found
  }

  @Test func `a service runs if any node can run it, and moves only when it must`() {
    for seed in TestSeed.values(200) { #expect(violations(seed: seed) == [], "seed \(seed)") }
  }

  @Test func `the histories catch a search that ends after three nodes`() {
    #expect((1...50).contains { violations(seed: $0, mostTargets: 3).contains("it is down") })
  }

  @Test func `an override without an epoch outlasts a move of the runner`() {
    let nodes = (0..<3).map { NodeName(trusted: "n\($0)") }
    for (epoch, expected) in [(UInt64?.none, nodes[2]), (1, nodes[1])] {
      var history = History(machines: Dictionary(nodes.map { ($0, Machine()) }) { $1 }, hasDirectory: false)
      history.override = PlacementOverride(body: PlacementOverride(serviceID: 1, node: nodes[2], epoch: epoch).body)
      history.moveRunner(to: nodes[1])
      history.settle()
      #expect(history.host == expected)
    }
  }

  @Test func `a service keeps its turn behind short jobs`() {
    let nodes = (0..<3).map { NodeName(trusted: "n\($0)") }
    let placement = History(machines: Dictionary(nodes.map { ($0, Machine()) }) { $1 }, hasDirectory: false).placement
    for expectsRoom in [false, true] {
      let review = placement.review(at: nodes[0], .init(condition: .blocked, expectsRoom: expectsRoom))
      #expect(review.targets == Array(nodes[1...]) && review.mayWaitThere != expectsRoom)
    }
  }

  @Test func `spreading evens out the movable services with the fewest moves`() {
    for seed in TestSeed.values(50) {
      var random = SeededGenerator(seed: seed)
      let nodes = (0..<Int.random(in: 1...10, using: &random)).map { NodeName(trusted: "n\($0)") }
      var hosts: [ServiceName: NodeName] = [:]
      for number in 0..<Int.random(in: 0...40, using: &random) {
        hosts[ServiceName(trusted: "s\(number)")] = nodes.prefix(3).randomElement(using: &random)
      }
      func loads() -> [Int] { nodes.map { node in hosts.values.count { $0 == node } }.sorted(by: >) }
      let (share, rest) = hosts.count.quotientAndRemainder(dividingBy: nodes.count)
      let fewest = loads().enumerated().map { max(0, $1 - share - ($0 < rest ? 1 : 0)) }.reduce(0, +)
      let moves = ServiceSpread(hosts: hosts, targets: hosts.mapValues { host in nodes.filter { $0 != host } }).moves
      #expect(ServiceSpread(hosts: hosts, targets: [:]).moves.isEmpty)
      for move in moves { hosts[move.service] = move.to }
      #expect(loads().first! - loads().last! <= 1 && moves.count == fewest, "seed \(seed)")
    }
  }
}
