import Supervisor
import TestKit
import Testing

@testable import Registry

@Suite(.timeLimit(.minutes(5))) struct JobFeedTests {
  @Test func `the output of a finished job comes before its final event`() async throws {
    try await TestNode.run { node async throws in
      try await LoopBody(loop: node.loop).run { [registry = node.registry] _ in
        _ = try await registry.submissions.run(sampleJob())
        let feed = try await JobFeed(registry, sampleJob().id, of: .all)
        var updates: [String] = []
        while let update = try await feed.next() {
          switch update {
          case .output(let part): updates.append(String(decoding: part.stdout.bytes, as: UTF8.self))
          case .event(let entry): updates.append(entry.event.kind.rawValue)
          }
        }
        #expect(updates == ["hello", "completed"])
      }
    }
  }
}
