import Gossip
import TestKit
import Testing

@testable import Services

@Suite struct RolloutTests {
  /// Three nodes with two copies each, which act on outdated reports of each other.
  private struct History {
    var random: SeededGenerator
    var nodes = ["a", "b", "c"].map { NodeName(trusted: $0) }
    var copies: [CopyReport] = []
    var rollout = Rollout(target: 1)
    /// What each node has heard so far in its current survey.
    var heard: [NodeName: [NodeName: [CopyReport]]] = [:]
    var mostDown = 0
    var replacements = 0

    init(seed: UInt64) {
      random = SeededGenerator(seed: seed)
      for node in nodes {
        for replica in 0..<2 {
          var copy = CopyReport(service: ServiceName(trusted: "s"), node: node, replica: replica, revisionID: 1)
          copy.state = .healthy
          copies.append(copy)
        }
      }
    }

    mutating func change(to revision: Int, failingOn bad: NodeName?) {
      rollout = Rollout(target: revision, previous: 1)
      heard = [:]
      replacements = 0
      run(failingOn: bad)
    }

    mutating func run(failingOn bad: NodeName?) {
      for _ in 0..<1500 {
        let index = Int.random(in: 0..<copies.count, using: &random)
        if Bool.random(using: &random) {
          survey(from: copies[index].node)
        } else if copies[index].revisionID == rollout.target {
          let fails = copies[index].node == bad
          copies[index].isFailing = fails
          copies[index].state = fails ? .backoff : .healthy
        }
        mostDown = max(mostDown, copies.filter { $0.state != .healthy }.count)
      }
    }

    private mutating func survey(from node: NodeName) {
      let answers = heard[node] ?? [:]
      let pending = nodes.filter { $0 != node && answers[$0] == nil }
      if let peer = pending.randomElement(using: &random) {
        let answer = copies.filter { $0.node == peer }
        heard[node, default: [:]][peer] = answer
        return
      }
      heard[node] = nil
      let own = copies.filter { $0.node == node }
      switch rollout.step(at: node, copies: own + Array(answers.values.joined()), isComplete: true) {
      case .wait: break
      case .halt(let halt): rollout.halt = halt
      case .resume: rollout.halt = nil
      case .settle: rollout.previous = nil
      case .replace(let replica):
        copies.removeAll { $0.node == node && $0.replica == replica }
        copies.append(CopyReport(service: own[0].service, node: node, replica: replica, revisionID: rollout.target))
        replacements += 1
      }
    }
  }

  @Test func `a bad change costs no working copy while another is broken`() {
    for seed in TestSeed.values(30) {
      var history = History(seed: seed)
      let broken = Int(seed % 6)
      (history.copies[broken].state, history.copies[broken].isFailing) = (.backoff, true)
      let (node, replica) = (history.copies[broken].node, history.copies[broken].replica)
      history.change(to: 2, failingOn: node)
      #expect(history.rollout.halt?.node == node && history.rollout.halt?.replica == replica, "seed \(seed)")
      #expect(history.replacements == 1 && history.mostDown == 1, "seed \(seed)")
    }
  }

  @Test func `a new copy must stay healthy, but may recycle itself`() {
    let node = NodeName(trusted: "a")
    var copies = History(seed: 1).copies.filter { $0.node == node }
    let rollout = Rollout(target: 2, previous: 1, healthyAfterSeconds: 15)
    (copies[0].revisionID, copies[0].restarts, copies[0].healthySeconds) = (2, 5, 14)
    #expect(rollout.step(at: node, copies: copies, isComplete: true) == .wait)
    copies[0].healthySeconds = 15
    #expect(rollout.step(at: node, copies: copies, isComplete: true) == .replace(replica: 1))
    (copies[0].failures, copies[0].healthySeconds) = (1, 1)
    #expect(rollout.step(at: node, copies: copies, isComplete: true) == .halt(RolloutHalt(at: copies[0])))
  }

  private static func copies(_ states: (node: String, revision: Int, state: CopyStatus.State, seconds: Double)...)
    -> [CopyReport]
  {
    states.map {
      var copy = CopyReport(
        service: ServiceName(trusted: "s"), node: NodeName(trusted: $0.node), replica: 0, revisionID: $0.revision)
      (copy.state, copy.healthySeconds) = ($0.state, $0.seconds)
      return copy
    }
  }

  @Test func `only the first new copy must pass the trial`() {
    let (rollout, node) = (Rollout(target: 2, previous: 1, trialSeconds: 10), NodeName(trusted: "c"))
    let early = Self.copies(("a", 2, .healthy, 3), ("c", 1, .healthy, 99))
    #expect(rollout.step(at: node, copies: early, isComplete: true) == .wait)
    let later = Self.copies(("a", 2, .healthy, 11), ("b", 2, .healthy, 0), ("c", 1, .healthy, 99))
    #expect(rollout.step(at: node, copies: later, isComplete: true) == .replace(replica: 0))
  }

  @Test(arguments: [1, 2]) func `a copy that awaits its code holds up no other`(revision: Int) {
    let copies = Self.copies(("a", 1, .healthy, 99), ("b", revision, .preparing, 0))
    #expect(
      Rollout(target: 2, previous: 1).step(at: NodeName(trusted: "a"), copies: copies, isComplete: true)
        == .replace(replica: 0))
  }

  @Test func `changes take one copy down at a time, and halt at a bad one`() {
    for seed in TestSeed.values(30) {
      var history = History(seed: seed)
      let bad = history.nodes[Int(seed % 3)]
      history.change(to: 2, failingOn: bad)
      #expect(history.rollout.halt?.node == bad, "seed \(seed)")
      history.change(to: 3, failingOn: bad)
      #expect(history.replacements == 1, "seed \(seed)")
      if seed % 2 == 0 {
        history.nodes.removeAll { $0 == bad }
        history.copies.removeAll { $0.node == bad }
        history.heard = [:]
        history.run(failingOn: nil)
        #expect(history.replacements == 1, "the halt outlasts its node; seed \(seed)")
        history.change(to: 4, failingOn: nil)
      } else {
        history.run(failingOn: nil)
      }
      let revisions = Set(history.copies.map { $0.revisionID })
      #expect(revisions == [history.rollout.target], "seed \(seed)")
      #expect(history.rollout.previous == nil, "seed \(seed)")
      #expect(history.replacements == history.copies.count, "seed \(seed)")
      #expect(history.mostDown == 1, "seed \(seed)")
    }
  }

  @Test(arguments: [(false, false, true), (false, true, false), (true, true, true)])
  func `a failed start continues a known crash loop only until the copy is healthy`(
    hasCrashed: Bool, isUp: Bool, continues: Bool
  ) {
    var copy = CopyReport(service: ServiceName(trusted: "s"), node: NodeName(trusted: "a"), replica: 0, revisionID: 1)
    (copy.failures, copy.hasCrashed, copy.state) = (1, hasCrashed, isUp ? .healthy : .backoff)
    #expect(copy.mayContinueCrashLoop == continues)
  }
}
