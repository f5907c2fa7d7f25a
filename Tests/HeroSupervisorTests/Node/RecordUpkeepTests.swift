import EventLoop
import ExactText
import Gossip
import Logging
import Supervisor
import SupervisorAPI
import TestKit
import Testing

@testable import Cluster
@testable import Node

struct RecordUpkeepTests {
  private let directory = TemporaryDirectory()

  private func keeper(on loop: EventLoop) throws -> RecordKeeper {
    try RecordKeeper(
      path: "\(directory.path)/records", author: MemberName("a"), rules: SupervisorAPI.recordRules, on: loop,
      logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }, onChange: { _ in })
  }

  private func withKeeper(_ body: (RecordKeeper, EventLoop) async throws -> Void) async throws {
    let loop = try EventLoop()
    loop.start()
    let keeper = try keeper(on: loop)
    do { try await body(keeper, loop) } catch { Issue.record(error) }
    await keeper.close()
    await loop.stop()
  }

  private func record(_ kind: RecordKind, _ name: String, age: Int, isRemoved: Bool = false) -> Record {
    Record(
      kind: kind, name: ExactText(name), version: GossipNode.date - 86_400_000 - UInt64(age), author: MemberName("b"),
      isRemoved: isRemoved, body: Array(name.utf8))
  }

  @Test func `a full quota of run notes makes room, keeps the live ones and refuses the removed`() async throws {
    try await withKeeper { keeper, loop in
      await keeper.learned(record(.runNote, "live", age: 100_000_000))
      for n in 1..<RecordMap.maximumOfKind {
        await keeper.learned(record(.runNote, "\(n)", age: n * 1000, isRemoved: true))
      }
      #expect(await keeper.map.crowdedKinds == [.runNote: RecordMap.maximumOfKind])
      var upkeep = RecordUpkeep(keeper: keeper)
      try await upkeep.tidy(presence: nil)
      _ = try await keeper.change(.init(kind: .runNote, name: "new")) { (_, _) throws(Never) in .set(body: []) }
      for keeper in [keeper, try self.keeper(on: loop)] {
        await keeper.learned(record(.runNote, "30000", age: 40_000_000))
        let map = await keeper.map
        #expect(map.all(of: .runNote).filter { !$0.isRemoved }.map(\.name) == ["live", "new"])
        #expect(map.crowdedKinds == [:] && map[.init(kind: .runNote, name: "30000")] == nil)
      }
    }
  }

  @Test(arguments: [RecordKind.labels, .nodeResources])
  func `a member's records go with it, and return with it`(kind: RecordKind) async throws {
    try await withKeeper { keeper, _ in
      await keeper.learned(record(kind, "b", age: 0))
      var (upkeep, shown) = (RecordUpkeep(keeper: keeper), "")
      // The member is up, down or unknown.
      for mark in "u?udd??dduu" {
        try await upkeep.tidy(presence: mark == "?" ? [:] : [MemberName("b"): mark == "u"])
        let stored = try #require(await keeper.record(kind, "b"))
        shown += stored.isRemoved ? "-" : String(decoding: stored.body, as: UTF8.self)
      }
      #expect(shown == "bbbbbb----b")
    }
  }
}
