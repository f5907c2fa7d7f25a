import ExactText
import TestKit
import Testing

@testable import Gossip

struct RecordCutoffTests {
  private let kind = RecordKind(rawValue: 200)
  private let other = RecordKind(rawValue: 201)
  private let author = MemberName("a")

  private var emptyMap: RecordMap {
    var rule = RecordRule()
    rule.acceptsCutoff = true
    return RecordMap(rules: RecordRules([kind: rule, other: RecordRule()]))
  }

  /// One member writes, removes and cuts. Another gets all that was ever written, in any order.
  @Test func `members agree, and no removed record returns`() {
    var random = TestSeed.generator()
    for _ in 0..<100 {
      var (history, live, version) = ([Record](), Set<Int>(), UInt64(0))
      func write(_ number: Int) {
        version += 1
        let name = ExactText("\(number)")
        history.append(
          Record(kind: kind, name: name, version: version, author: author, isRemoved: !live.contains(number), body: []))
      }
      for _ in 0..<60 {
        let number = Int.random(in: 0..<20, using: &random)
        live.formSymmetricDifference([number])
        write(number)
        guard number < 2 else { continue }
        history.append(Record(cutting: kind, before: .random(in: 1...version, using: &random), by: author))
        live.sorted().forEach(write)
      }
      var (writer, late) = (emptyMap, emptyMap)
      for record in history { _ = writer.merge(record, date: 0) }
      // The tombstones that the writer has dropped never arrive.
      for record in (history.filter { !$0.isRemoved } + writer.all).shuffled(using: &random) {
        _ = late.merge(record, date: 0)
      }
      #expect(late.all == writer.all && late.digest == writer.digest && late.liveCount(of: kind) == live.count)
      #expect(Set(late.all(of: kind).filter { !$0.isRemoved }.map { Int($0.name.rawValue)! }) == live)
    }
  }

  @Test func `other kinds cannot be cut`() {
    var map = emptyMap
    _ = map.merge(Record(kind: other, name: "x", version: 1, author: author, body: []), date: 0)
    _ = map.merge(Record(cutting: other, before: 2, by: author), date: 0)
    #expect(map.count(of: other) == 1)
  }
}
