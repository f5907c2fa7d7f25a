import Supervisor
import TestKit
import Testing

@testable import Webhooks

/// One node's attempts in virtual time, in a cluster whose routes to the receiver break.
private struct History {
  enum Path: CaseIterable { case open, closed, blackHole, forbidden, serverError, partitioned, down }

  let nodes: [NodeName]
  var paths: [NodeName: Path] = [:]
  var route: DeliveryRoute
  var now = Duration.zero
  var (copies, turns) = (0, [NodeName]())

  init(size: Int) {
    nodes = (1...size).map { NodeName(trusted: "n\($0)") }
    route = DeliveryRoute(from: nodes[0])
  }

  /// Returns whether the attempt reports a delivery.
  mutating func attempt() -> Bool {
    let peers = nodes.dropFirst().filter { paths[$0] != .down }
    var attempt = route.begin(peers: peers)
    (copies, turns) = (0, [])
    while let node = attempt.nodes.first {
      let path = paths[node] ?? .open
      let statuses: [Path: Int] = [.open: 204, .forbidden: 403, .serverError: 500]
      let failure = DeliveryFailure(WebhookResponse(status: statuses[path] ?? 0), isMail: false)
      let turn: DeliveryRoute.Turn = path == .partitioned ? .unavailable : failure.map { .failed($0) } ?? .delivered
      turns.append(node)
      if path == .open { copies += 1 }
      if path == .blackHole || path == .partitioned { now += .seconds(15) }
      route.record(turn, in: &attempt, at: now)
    }
    return attempt.failure == nil
  }

  /// Breaks or repairs a path, restarts the sender, or lets time pass.
  mutating func disturb(using random: inout SplitMix) {
    switch Int.random(in: 0..<10, using: &random) {
    case 0: route = DeliveryRoute(from: nodes[0])
    case 1: now += .seconds(Int.random(in: 0..<600, using: &random))
    default:
      let index = Int.random(in: nodes.indices, using: &random)
      paths[nodes[index]] = Path.allCases.dropLast(index == 0 ? 2 : 0).randomElement(using: &random)
    }
  }

  /// Returns whether a message arrives within that many attempts.
  mutating func delivers(within attempts: Int) -> Bool { (0..<attempts).contains { _ in attempt() } }
}

@Suite("The choice of who sends a webhook message")
struct DeliveryRouteTests {
  @Test(arguments: TestSeed.values(20))
  func `a message arrives once if any node can deliver it`(seed: UInt64) {
    var random = SplitMix(seed: seed, stream: "routes")
    var history = History(size: Int.random(in: 1...12, using: &random))
    for _ in 0..<200 {
      history.disturb(using: &random)
      let isDelivered = history.attempt()
      #expect(history.copies == (isDelivered ? 1 : 0))
      #expect(history.turns.count <= 5 && Set(history.turns).count == history.turns.count)
      #expect(!history.turns.contains { history.paths[$0] == .down })

      var undisturbed = history
      let arrives = undisturbed.delivers(within: 2 * history.nodes.count)
      #expect(arrives == history.nodes.contains { history.paths[$0] ?? .open == .open })

      // Whatever came before, one black hole costs one timeout.
      var cut = history
      cut.paths = [cut.nodes[Int.random(in: cut.nodes.indices, using: &random)]: .blackHole]
      let arrivesFirstTime = cut.attempt()
      #expect(arrivesFirstTime == (cut.nodes.count > 1) && cut.now - history.now <= .seconds(15))
    }
  }

  @Test func `a node avoids its broken route for a while, and then returns to it`() {
    var history = History(size: 3)
    history.paths[history.nodes[0]] = .blackHole
    for _ in 0..<100 { _ = history.attempt() }
    #expect(history.now == .seconds(15))
    history.paths = [:]
    history.now += DeliveryRoute.detour + .seconds(1)
    for _ in 0..<2 { _ = history.attempt() }
    #expect(history.turns == [history.nodes[0]])
  }

  @Test func `a receiver that greylists soon hears from the same node again`() {
    var history = History(size: 50)
    for node in history.nodes { history.paths[node] = .serverError }
    _ = history.attempt()
    history.paths[history.nodes[0]] = .open
    let arrives = history.delivers(within: 3)
    #expect(arrives)
  }
}
