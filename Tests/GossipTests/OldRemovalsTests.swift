import ExactText
import Testing

@testable import Gossip

struct OldRemovalsTests {
  private let seed = Seed()
  private let kind = RecordKind(rawValue: 200)

  private var rules: RecordRules {
    var rule = RecordRule(droppedAt: { $0.isRemoved ? $0.version + 10 : nil })
    rule.remembersRemovals = true
    return RecordRules([kind: rule])
  }

  private func record(_ name: Int, version: Int, isRemoved: Bool) -> Record {
    Record(
      kind: kind, name: ExactText("\(name)"), version: UInt64(version), author: MemberName("a"), isRemoved: isRemoved,
      body: [])
  }

  @Test func theLastChangeWinsInAnyOrderAndAtAnyDate() {
    var random = SeededGenerator(seed: seed.value)
    for date in 0..<60 {
      let history = (1...30).map { record($0 % 6, version: $0, isRemoved: Bool.random(using: &random)) }
      var swim = SWIM(
        name: MemberName("me"), profile: MemberProfile(address: MemberAddress("me:1")), records: rules, seed: 1,
        now: .zero, date: UInt64(date))
      for change in (history + history).shuffled(using: &random) { _ = swim.record(change, at: .zero) }
      let kept = Set(swim.records.all + swim.oldRemovals.all)
      #expect(kept == Set(history.suffix(6)), "\(seed)")
    }
  }

  @Test func theOldestRemovalsMakeRoom() {
    var map = RecordMap(rules: rules)
    for number in 0..<RecordMap.maximumWithOldRemovals + 2 {
      _ = map.merge(record(number, version: number, isRemoved: number > 0), date: 0)
    }
    let dropped = map.reap(date: .max, keepingNewest: true, keepingRemovals: true).map(\.version)
    #expect(dropped == [1, 2])
  }
}
