import Gossip
import TestKit
import Testing

@testable import Catalog
@testable import Scheduling

struct FiringStepTests {
  @Test func `nodes that all believe to own a runner announce each firing once, and none stays owed`() {
    for seed in TestSeed.values(100) {
      var random = SeededGenerator(seed: seed)
      var record: (firing: Firing, author: MemberName)?
      var steps = [FiringStep?](repeating: nil, count: 3)
      var announced: [Int64] = []
      func advance(_ index: Int) {
        guard let step = steps[index].take() else {
          let before = record?.firing
          let next = Firing(time: (before?.time ?? 0) + 1, isDone: false, formerJobTime: before?.jobTime ?? 0)
          steps[index] = .begin(next, after: before)
          return
        }
        let node = MemberName("n\(index)")
        guard let written = step.applied(to: record, at: node) else { return }
        #expect(written.time >= record?.firing.time ?? 0, "seed \(seed)")
        record = (written, node)
        guard case .begin = step else { return }
        announced.append(written.time)
        steps[index] = .complete(Firing(time: written.time, isDone: true))
      }
      for _ in 0..<100 { advance(.random(in: steps.indices, using: &random)) }
      for index in steps.indices { while steps[index] != nil { advance(index) } }
      #expect(announced.count > 10 && announced == Array(1...Int64(announced.count)), "seed \(seed)")
      #expect(record?.firing.isDone == true && record?.firing.owed == [], "seed \(seed)")
    }
  }

  @Test func `a firing that is left to another node is owed once, until it is settled`() throws {
    let (a, b, c) = (MemberName("a"), MemberName("b"), MemberName("c"))
    var firing = Firing(time: 5, isDone: true)
    for holder in [b, c] {
      firing = try #require(FiringStep.leave(time: 5, to: holder).applied(to: (firing, a), at: a))
    }
    #expect(firing.owed.map(\.node) == ["c"] && firing.owed.map(\.time) == [5])
    #expect(FiringStep.settle(time: 5).applied(to: (firing, a), at: c)?.owed == [])
  }

  @Test func `a firing with a job wins over the same firing skipped, and a deleted schedule gets none`() {
    let (fired, skipped) = (Firing(time: 5, isDone: true), Firing(time: 5, isDone: true, formerJobTime: 4))
    let (a, b) = (MemberName("a"), MemberName("b"))
    #expect(FiringStep.complete(fired).applied(to: (skipped, a), at: b) == fired)
    #expect(FiringStep.complete(skipped).applied(to: (fired, a), at: b) == nil)
    #expect(FiringStep.complete(fired).applied(to: nil, at: b) == nil)
  }
}
