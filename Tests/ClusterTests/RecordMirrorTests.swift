import ExactText
import Gossip
import TestKit
import Testing

@testable import Cluster

struct RecordMirrorTests {
  private func record(_ body: [UInt8], version: UInt64, by node: Int = 0) -> Record {
    Record(kind: RecordKind(rawValue: 200), name: "r", version: version, author: MemberName("n\(node)"), body: body)
  }

  private func changes(_ record: Record?, _ revision: Int64, isComplete: Bool = false) -> RecordChanges {
    RecordChanges(
      records: record.map { [$0] } ?? [], position: .init(store: "", server: 0, revision: revision),
      isComplete: isComplete)
  }

  @Test func `no acknowledged change is overwritten, despite polls, lost responses and skewed clocks`() {
    for seed in TestSeed.values(50) {
      var random = SeededGenerator(seed: seed)
      var (row, revision) = (record([], version: 1), Int64(1))
      var mirrors = [RecordMirror](repeating: RecordMirror(rules: RecordRules()), count: 3)
      var proposals = [RecordMirror.Proposal?](repeating: nil, count: 3)
      var acknowledged: Set<UInt8> = []
      for step in UInt8.min...UInt8.max {
        let node = Int.random(in: 0..<3, using: &random)
        guard let proposal = proposals[node] else {
          let known = mirrors[node].stored[row.subject]
          let version = (known?.version ?? 0) + .random(in: 1...1000, using: &random)
          proposals[node] = .init(
            record: record((known?.body ?? []) + [step], version: version, by: node), basis: known)
          continue
        }
        let isPoll = Bool.random(using: &random)
        if !isPoll {
          proposals[node] = nil
          if let write = mirrors[node].writes(for: [proposal]).first, mirrors[node].position?.revision == revision {
            (row, revision) = (write, revision + 1)
          }
        }
        if Int.random(in: 0..<5, using: &random) == 0 { continue }
        mirrors[node].apply(changes(row, revision))
        if row == proposal.record { acknowledged.insert(row.body.last!) }
      }
      #expect(acknowledged.count > 5 && acknowledged.isSubset(of: row.body), "seed \(seed)")
    }
  }

  @Test func `what a failover has lost is written again`() {
    let (old, new) = (record([1], version: 1), record([2], version: 2))
    var mirror = RecordMirror(rules: RecordRules())
    mirror.note(old)
    mirror.apply(changes(new, 2))
    #expect(mirror.unsaved.isEmpty)
    mirror.apply(changes(old, 1, isComplete: true))
    #expect(Array(mirror.unsaved.values) == [new])
  }
}
