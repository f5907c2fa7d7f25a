import Cluster
import ExactText
import Foundation
import Gossip
import JobModel
import Logging
import Testing

@testable import PostgresJobStore

@Suite(.timeLimit(.minutes(5))) struct ClusterStateTests {
  private func record(_ name: ExactText, _ version: UInt64) -> Record {
    Record(kind: RecordKind(rawValue: 200), name: name, version: version, author: MemberName("a"), body: [])
  }

  @Test func `concurrent changes at nodes that share only the database all count`() async throws {
    let directory = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString)
    try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(at: directory) }
    let subject = record("list", 1).subject
    try await StoreFixture.with { fixture in
      var keepers: [RecordKeeper] = []
      for name in ["a", "b", "c"] {
        let keeper = try RecordKeeper(
          path: "\(directory.path)/\(name)", author: MemberName(name), rules: RecordRules(), on: fixture.loop,
          logger: Logger(label: "test"), onChange: { _ in })
        try await keeper.use(try await fixture.openWithLongLease(node: name), except: [])
        keepers.append(keeper)
      }
      try await withThrowingDiscardingTaskGroup { group in
        for number in 0..<30 {
          group.addTask { [keeper = keepers[number % 3]] in
            _ = try await keeper.change(subject) { (known, _) throws(Never) in
              .set(body: (known?.body ?? []) + [UInt8(number)])
            }
          }
        }
      }
      for keeper in keepers { await keeper.close() }
      #expect(try await fixture.open().allRecords().first?.body.sorted() == Array(0..<30))
    }
  }

  @Test func `a merge keeps newer records, and expiry deletes only the expired version`() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      try await store.mergeRecords([record("a", 2), record("b", 1)], rules: RecordRules())
      try await store.mergeRecords([record("a", 1), record("b", 2)], rules: RecordRules())
      #expect(try await store.allRecords() == [record("a", 2), record("b", 2)])
      let position = try await store.exchange([], deleting: [], since: nil).position
      _ = try await store.exchange([], deleting: [record("a", 2), record("b", 1)], since: position)
      try await fixture.sql("UPDATE hero_store SET identity = 'another'")
      await #expect(throws: JobStoreError.self) {
        try await store.exchange([record("c", 1)], deleting: [], since: position)
      }
      #expect(try await store.allRecords() == [record("b", 2)])
    }
  }

  @Test func `one peer at a time adopts a log, until its node returns`() async throws {
    try await StoreFixture.with { fixture in
      let a = try await fixture.openWithLongLease(node: "a")
      let b = try await fixture.openWithLongLease(node: "b")
      let c = try await fixture.openWithLongLease(node: "c")
      try await fixture.sql("INSERT INTO hero_log VALUES ('a', 9, now(), 'j', 'r', '', '')")
      let claimed = try await a.claimWebhooks(["file", "new", "other"], known: ["file": 4, "other": 99])
      #expect(claimed.sorted { $0.webhook < $1.webhook }.map(\.position) == [4, 9, 9])
      #expect(try await b.adoptWebhooks(["file"]).isEmpty)
      await fixture.close(a)
      let pending = [WebhookCheckpoint(webhook: "file", node: NodeName(trusted: "a"), position: 4)]
      #expect(try await b.adoptWebhooks(["file", "new"]) == pending)
      #expect(try await c.adoptWebhooks(["file"]).isEmpty)
      await fixture.close(b)
      #expect(try await c.adoptWebhooks(["file"]) == pending)
      #expect(try await fixture.openWithLongLease(node: "a").claimWebhooks(["file"], known: [:]) == pending)
      #expect(try await c.adoptWebhooks(["file"]).isEmpty)
      try await c.importWebhookCheckpoints([.init(webhook: "file", node: NodeName(trusted: "expired"), position: 1)])
      await c.sweep()
      #expect(try await c.webhookCheckpoints() == pending)
    }
  }
}
