import ExactText
import JobModel
import TestKit
import Testing

@testable import Hosting

/// Three nodes that create, transfer and delete jobs with few ids and keys. Every message, read and commit is a step of
/// its own, and steps run in random order.
private final class NameModel {
  /// A safeguard to leave out, to show that the histories need it.
  enum Fault: CaseIterable { case noContest, noStaged, noDepartures, noConfirmation, forcedDeparture, trustsAnyMark }

  private final class Node {
    let name: NodeName
    var ledger: NameLedger
    var marks: [NodeName: NameLedger.Mark] = [:]
    var stored: Set<Int> = []
    var staged: [Int] = []

    init(_ name: String) {
      self.name = NodeName(trusted: name)
      ledger = NameLedger(node: self.name, process: 0, departureCapacity: 2)
    }
  }

  private let nodes = ["a", "b", "c"].map(Node.init)
  private let fault: Fault?
  private var random: SplitMix
  private var steps: [() -> Void] = []
  /// The names of each job that was ever submitted.
  private var names: [[ExclusiveName]] = []
  private var live: Set<Int> = []
  private(set) var creations = 0
  private(set) var violation: String?

  init(seed: UInt64, fault: Fault? = nil) {
    self.fault = fault
    random = SplitMix(seed: seed, stream: "names")
    for _ in 0..<300 {
      if steps.count < 4 { disturb(nodes.randomElement(using: &random)!) } else { advance() }
    }
    for _ in 0..<5000 where !steps.isEmpty { advance() }
    if !steps.isEmpty || nodes.contains(where: \.ledger.hasReservations) { violation = "a submission never ends" }
    steps = []
  }

  /// Favours the newest steps, so that some are delayed for as long as a whole transfer takes.
  private func advance() {
    let index = Bool.random(using: &random) ? steps.count - 1 : Int.random(in: steps.indices, using: &random)
    steps.remove(at: index)()
  }

  private func disturb(_ node: Node) {
    let job = node.stored.sorted().randomElement(using: &random)
    switch Int.random(in: 0..<20, using: &random) {
    case 0:
      node.ledger = NameLedger(node: node.name, process: node.ledger.mark.process + 1, departureCapacity: 2)
      node.marks = [:]
    case 1...2: if let job { live.remove(node.stored.remove(job)!) }
    case 3...6:
      let (id, key) = (Int.random(in: 0..<2, using: &random), Int.random(in: 0..<3, using: &random))
      names.append([.id(JobID(trusted: "\(id)")), .key(RunnerName(trusted: "r"), ExactText("\(key)"))])
      ask(names.count - 1, at: node, node.ledger.reserve(names.last!))
    default:
      if let job { transfer(job, from: node, to: nodes.filter { $0 !== node }.randomElement(using: &random)!) }
    }
  }

  private func clashes(_ job: Int, with others: some Sequence<Int>) -> Bool {
    others.contains { names[$0].contains(where: names[job].contains) }
  }

  /// Schedules a step that a crash of the node cancels.
  private func later(at node: Node, in process: UInt64, _ step: @escaping () -> Void) {
    steps.append { if node.ledger.mark.process == process { step() } }
  }

  private func ask(_ job: Int, at node: Node, _ ticket: NameLedger.Ticket) {
    let process = node.ledger.mark.process
    var replies: [NameObstacle?] = []
    for peer in nodes where peer !== node {
      answer(job, from: node, at: peer, since: node.marks[peer.name]) { [self] obstacle, mark in
        later(at: node, in: process) { [self] in
          node.marks[peer.name] = mark
          replies.append(obstacle)
          if replies.count == nodes.count - 1 { decide(job, at: node, ticket, replies) }
        }
      }
    }
  }

  private func answer(
    _ job: Int, from asker: Node, at node: Node, since: NameLedger.Mark?,
    _ reply: @escaping (NameObstacle?, NameLedger.Mark) -> Void
  ) {
    steps.append { [self] in
      let process = node.ledger.mark.process
      let isPending = fault != .noContest && !node.ledger.contest(names[job], by: asker.name)
      let isStaged = fault != .noStaged && clashes(job, with: node.staged)
      steps.append { [self] in
        let isStored = clashes(job, with: node.stored)
        steps.append { [self] in
          // The guarantee is for reachable members, so after a crash the inquiry goes to the next process.
          guard node.ledger.mark.process == process else {
            return answer(job, from: asker, at: node, since: since, reply)
          }
          let departed = fault == .noDepartures ? [] : node.ledger.departed(since: since)
          let hasLeft = departed.map { !$0.isDisjoint(with: names[job]) } ?? (fault != .trustsAnyMark)
          reply(isPending || isStaged || hasLeft ? .busy : isStored ? .job : nil, node.ledger.mark)
        }
      }
    }
  }

  private func decide(_ job: Int, at node: Node, _ ticket: NameLedger.Ticket, _ replies: [NameObstacle?]) {
    let process = node.ledger.mark.process
    if fault == .noConfirmation { node.ledger.restart(ticket) }
    guard !replies.contains(.busy), !clashes(job, with: node.staged), node.ledger.confirm(ticket) else {
      return later(at: node, in: process) { [self] in
        node.ledger.restart(ticket)
        ask(job, at: node, ticket)
      }
    }
    later(at: node, in: process) { [self] in
      if !replies.contains(.job), !clashes(job, with: node.stored) {
        if clashes(job, with: live) { violation = "\(node.name) created a second job with one of \(names[job])" }
        node.stored.insert(job)
        live.insert(job)
        creations += 1
      }
      later(at: node, in: process) { node.ledger.release(ticket) }
    }
  }

  private func transfer(_ job: Int, from giver: Node, to receiver: Node) {
    receiver.staged.append(job)
    steps.append { [self] in
      let process = giver.ledger.mark.process
      let mayLeave = giver.stored.contains(job) && (giver.ledger.depart(names[job]) || fault == .forcedDeparture)
      steps.append { [self] in
        let isMoved = mayLeave && giver.ledger.mark.process == process && giver.stored.remove(job) != nil
        steps.append {
          if isMoved { receiver.stored.insert(job) }
          receiver.staged.remove(at: receiver.staged.firstIndex(of: job)!)
        }
      }
    }
  }
}

@SimulationThread @Suite(.timeLimit(.minutes(20))) struct NameHistoryTests {
  @Test func `no history gives an id or a unique key to two jobs, and every submission ends`() {
    var creations = 0
    for seed in TestSeed.values(1000) {
      let model = NameModel(seed: seed)
      #expect(model.violation == nil, "HERO_SEED=\(seed)")
      creations += model.creations
    }
    #expect(creations > 1000)
  }

  @Test func `the histories find the lack of each safeguard`() {
    for fault in NameModel.Fault.allCases {
      let isFound = TestSeed.values(20_000).contains { NameModel(seed: $0, fault: fault).violation != nil }
      #expect(isFound, "\(fault)")
    }
  }

  @Test func `of two concurrent creators the one with the smaller name goes first`() {
    let (a, b, names) = (NodeName(trusted: "a"), NodeName(trusted: "b"), [ExclusiveName.id(JobID(trusted: "j"))])
    var (first, second) = (NameLedger(node: a, process: 1), NameLedger(node: b, process: 1))
    let tickets = (first.reserve(names), second.reserve(names))
    let replies = [second.contest(names, by: a), first.contest(names, by: b)]
    let confirmations = [first.confirm(tickets.0), second.confirm(tickets.1)]
    #expect(replies == [true, false])
    #expect(confirmations == [true, false])
  }
}
