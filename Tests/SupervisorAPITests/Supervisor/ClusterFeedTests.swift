import Supervisor
import TestKit
import Testing

@testable import JobModel
@testable import Registry

@Suite(.timeLimit(.minutes(5))) struct ClusterFeedTests {
  @Test func `only changes after its creation are reported, each once`() async throws {
    try await TestNode.run { node async throws in
      try await LoopBody(loop: node.loop).run { [registry = node.registry] _ in
        let (feed, name) = (ClusterFeed(registry), RunnerName(trusted: "new"))
        try await registry.runners.register(name, queue: QueueName(trusted: "new"))
        #expect(await feed.next() == ClusterChange(kind: .runnerRegistered, node: registry.node, runner: name))
        try await registry.runners.remove(name)
        #expect(await feed.next()?.kind == .runnerRemoved)
      }
    }
  }

  @Test func `a feed that is read late gets the sum of the changes that another got one by one`() async throws {
    try await TestNode.run { node async throws in
      try await LoopBody(loop: node.loop).run { [registry = node.registry] _ in
        let (prompt, late) = (ClusterFeed(registry), ClusterFeed(registry))
        let names = ["a", "b", "c"].map { RunnerName(trusted: $0) }
        for name in names {
          try await registry.runners.register(name, queue: QueueName(trusted: "new"))
          #expect(await prompt.next()?.runner == name)
        }
        for name in names { #expect(await late.next()?.runner == name) }
      }
    }
  }
}
