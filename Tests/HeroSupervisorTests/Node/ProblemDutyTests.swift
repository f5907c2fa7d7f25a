import ExactText
import Gossip
import Supervisor
import TestKit
import Testing

@testable import Alerts

/// Three nodes that share one notice. Only the last has the problem, and needs some rounds to find it after a start.
private struct ProblemHistory {
  static let names = ["a", "b", "c"].map { MemberName($0) }
  var hasProblem = true
  var needsJobs = false
  var isReceiverUp = true
  var delivered: [AlertDuty.Step] = []
  private var duties = ProblemHistory.names.map { AlertDuty(node: $0) }
  private var standings = [AlertDuty.Standing](repeating: .responding(run: 0), count: 3)
  private var starts = [0, 0, 0]
  private var notice: (message: AlertDuty.Step, sender: MemberName?)?
  private var round = 0

  mutating func set(_ index: Int, to standing: AlertDuty.Standing) { standings[index] = standing }

  mutating func restart(_ index: Int) {
    duties[index] = AlertDuty(node: Self.names[index])
    starts[index] = round
    standings[index] = .responding(run: UInt64(round))
  }

  mutating func run(rounds: Int) {
    for _ in 0..<rounds {
      round += 1
      for index in 0..<3 where responds(index) { step(index) }
    }
  }

  private func isPresent(_ index: Int) -> Bool { standings[index] != .down && standings[index] != .removed }
  private func responds(_ index: Int) -> Bool { isPresent(index) && standings[index] != .silent }

  private mutating func step(_ index: Int) {
    let name = Record.Subject(kind: .problemNotice, name: ExactText("notice"))
    let (node, witness) = (Self.names[index], Self.names[2])
    let isReported = hasProblem && responds(2) && round - starts[2] > (needsJobs ? 200 : 20)
    let stored =
      notice.map { [name: AlertDuty.Stored(witness: witness, sender: $0.sender, needsJobs: needsJobs)] } ?? [:]
    let members = Dictionary(uniqueKeysWithValues: zip(Self.names, standings))
    let steps = duties[index].steps(
      current: isReported ? [name: AlertDuty.Finding(witnesses: [witness])] : [:], stored: stored,
      present: Set((0..<3).filter { isPresent($0) }.map { Self.names[$0] }), standings: members)
    if steps[name] == .adopt { notice?.sender = node } else if let step = steps[name] { notice = (step, node) }
    guard isReceiverUp, let own = notice, own.sender == node else { return }
    delivered.append(own.message)
    if own.message == .raise { notice?.sender = nil } else { notice = nil }
  }
}

struct ProblemDutyTests {
  @Test func `restarts, outages and silence neither resolve nor repeat a lasting problem`() {
    for seed in TestSeed.values(50) {
      var random = SplitMix(seed: seed, stream: "problems")
      var history = ProblemHistory()
      for _ in 0..<15 {
        history.run(rounds: Int.random(in: 1..<50, using: &random))
        let index = Int.random(in: 0..<3, using: &random)
        switch Int.random(in: 0..<6, using: &random) {
        case 0: history.set(index, to: .down)
        case 1: history.set(index, to: .silent)
        case 2: history.isReceiverUp.toggle()
        default: history.restart(index)
        }
      }
      for index in 0..<3 { history.restart(index) }
      history.isReceiverUp = true
      history.run(rounds: 40)
      #expect(history.delivered == [.raise], "seed \(seed)")
      history.hasProblem = false
      history.run(rounds: 40)
      #expect(history.delivered == [.raise, .end], "seed \(seed)")
    }
  }

  @Test func `a problem that only later jobs reveal stays open after a restart`() {
    var history = ProblemHistory()
    history.needsJobs = true
    history.run(rounds: 220)
    history.restart(2)
    history.run(rounds: 220)
    #expect(history.delivered == [.raise])
    history.hasProblem = false
    history.run(rounds: 12)
    #expect(history.delivered == [.raise, .end])
  }

  @Test func `a problem that comes and goes stays open until its node is removed`() {
    var history = ProblemHistory()
    for _ in 0..<20 {
      history.hasProblem.toggle()
      history.run(rounds: 8)
    }
    history.set(2, to: .down)
    history.run(rounds: 100)
    #expect(history.delivered == [.raise])
    history.set(2, to: .removed)
    history.run(rounds: 12)
    #expect(history.delivered == [.raise, .end])
  }
}
