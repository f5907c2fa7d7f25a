import ExactText
import Gossip
import Testing

@testable import Cluster
@testable import Wire

struct LargeRecordTests {
  private func record(_ name: ExactText, bytes: Int) -> Record {
    Record(
      kind: RecordKind(rawValue: 200), name: name, version: 1, author: MemberName("a"),
      body: [UInt8](repeating: 7, count: bytes))
  }

  @Test func `a push-pull transfers only the large records that differ`() throws {
    let (both, mine, theirs) = (record("b", bytes: 2000), record("m", bytes: 2000), record("t", bytes: 2000))
    let (own, peer) = (LargeRecordSync([both, mine]), LargeRecordSync([both, theirs, record("small", bytes: 1024)]))
    let response = try LargeRecordSync.Response(wireBytes: peer.response(to: own.ids).wireBytes)
    #expect(response.records == [theirs] && own.records(response.wanted) == [mine])
  }
}
