import ExactText
import Gossip
import Supervisor
import TestKit
import Testing

@testable import Alerts

/// Three nodes with skewed clocks, and their copies of one alert's record.
private struct AlertHistory {
  struct Peer {
    let name: MemberName
    let skew: UInt64
    var duty: AlertDuty
    /// Its body is the occurrence, and 1 while it is pending.
    var record: Record?
    var occurrence: Int64?
    /// Its side of a partition; `nil` while it is down.
    var side: Int? = 0

    var stored: AlertDuty.Stored? {
      guard let record, !record.isRemoved else { return nil }
      return AlertDuty.Stored(occurrence: Int64(record.body[0]), sender: record.body[1] == 1 ? record.author : nil)
    }
  }

  var random: SplitMix
  var peers: [Peer] = []
  /// The condition, which only side 0 observes.
  var occurrence: Int64?
  var isReceiverUp = true
  var delivered: [Int64] = []
  private var time: UInt64 = 0
  private let key = Record.Subject(kind: .alert, name: ExactText("alert"))

  init(seed: UInt64) {
    random = SplitMix(seed: seed, stream: "alerts")
    for name in ["a", "b", "c"].map({ MemberName($0) }) {
      let skew = UInt64.random(in: 0..<50, using: &random)
      peers.append(Peer(name: name, skew: skew, duty: AlertDuty(node: name)))
    }
  }

  mutating func run(rounds: Int) {
    for _ in 0..<rounds {
      time += 1
      for index in peers.indices.shuffled(using: &random) where peers[index].side != nil { step(index) }
    }
  }

  private mutating func step(_ index: Int) {
    var peer = peers[index]
    let reachable = peers.filter { $0.side == peer.side }
    for record in reachable.compactMap(\.record) where peer.record.map(record.isNewer) ?? true { peer.record = record }
    if peer.side == 0 { peer.occurrence = occurrence }
    func write(_ occurrence: Int64?, isPending: Bool) {
      peer.record = Record(
        kind: key.kind, name: key.name, version: max(time + peer.skew, (peer.record?.version ?? 0) + 1),
        author: peer.name, isRemoved: occurrence == nil, body: occurrence.map { [UInt8($0), isPending ? 1 : 0] } ?? [])
    }
    let current = peer.occurrence.map { [key: AlertDuty.Finding(occurrence: $0)] } ?? [:]
    let stored = peer.stored.map { [key: $0] } ?? [:]
    switch peer.duty.steps(current: current, stored: stored, present: Set(reachable.map(\.name)))[key] {
    case .raise?: write(peer.occurrence, isPending: true)
    case .adopt?: write(peer.stored?.occurrence, isPending: true)
    case .end?: write(nil, isPending: false)
    case .follow?: Issue.record("an event has no witness")
    case nil: break
    }
    if isReceiverUp, let own = peer.stored, own.sender == peer.name {
      delivered.append(own.occurrence)
      write(own.occurrence, isPending: false)
    }
    peers[index] = peer
  }

  mutating func disturb() {
    let index = Int.random(in: peers.indices, using: &random)
    switch Int.random(in: 0..<8, using: &random) {
    case 0: (peers[index].side, peers[index].duty) = (nil, AlertDuty(node: peers[index].name))
    case 1, 2: peers[index].side = 0
    case 3, 4: peers[index].side = 1
    case 5: isReceiverUp.toggle()
    default: occurrence = (occurrence ?? 0) + 1
    }
    run(rounds: Int.random(in: 0..<10, using: &random))
  }
}

struct AlertDutyTests {
  @Test func `the latest occurrence is delivered after crashes and partitions, and then all is quiet`() {
    for seed in TestSeed.values(200) {
      var history = AlertHistory(seed: seed)
      (history.occurrence, history.isReceiverUp) = (1, false)
      for _ in 0..<10 { history.disturb() }
      // One node is certain to be up; the others may stay down.
      for index in 0..<3 where history.peers[index].side != nil || index == seed % 3 { history.peers[index].side = 0 }
      history.run(rounds: 2)
      history.isReceiverUp = true
      history.run(rounds: 20)
      #expect(history.delivered.contains { $0 == history.occurrence }, "seed \(seed)")
      #expect(history.peers.allSatisfy { $0.side == nil || $0.stored?.sender == nil }, "seed \(seed)")
      let records = history.peers.map(\.record)
      history.run(rounds: 20)
      #expect(history.peers.map(\.record) == records, "seed \(seed)")
    }
  }

  @Test(arguments: TestSeed.values(5))
  func `a peer sends a dead node's message once, although the condition has ended`(seed: UInt64) {
    var history = AlertHistory(seed: seed)
    (history.occurrence, history.isReceiverUp) = (1, false)
    history.run(rounds: 2)
    (history.occurrence, history.isReceiverUp, history.peers[0].side) = (nil, true, nil)
    history.run(rounds: 20)
    history.peers[0].side = 0
    history.run(rounds: 2)
    #expect(history.delivered == [1] && history.peers.allSatisfy { $0.stored == nil })
  }

  @Test func `a message that a stale write has replaced is raised again`() {
    var history = AlertHistory(seed: TestSeed.value)
    (history.occurrence, history.isReceiverUp) = (2, false)
    history.run(rounds: 3)
    history.peers[0].record = Record(
      kind: .alert, name: ExactText("alert"), version: 1000, author: MemberName("gone"), body: [1, 0])
    history.isReceiverUp = true
    history.run(rounds: 20)
    #expect(history.delivered == [2])
  }

  @Test func `each occurrence is sent once, also after one from a wrong clock`() {
    var history = AlertHistory(seed: TestSeed.value)
    for occurrence: Int64 in [1, 200, 2, 3] {
      history.occurrence = occurrence
      history.run(rounds: 20)
    }
    #expect(history.delivered == [1, 200, 2, 3])
  }
}
