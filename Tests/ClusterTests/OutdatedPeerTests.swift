import Dispatch
import EventLoop
import Gossip
import Testing

@testable import Cluster

/// A node beside peers whose release is too old for it.
@Suite(.timeLimit(.minutes(5))) struct OutdatedPeerTests {
  private let oldest = SWIM.supportedProtocols.lowerBound

  private func outdatedNode(join seeds: [String] = [], in directory: String) async throws -> TestNode {
    try await TestNode("old", join: seeds, directory: directory) { $0.protocols = (oldest - 1)...(oldest - 1) }
  }

  private func isToldToStopAll(_ node: TestNode) async -> Bool {
    await node.cluster.versionConflict?.contains("stop all nodes") == true
  }

  @Test func `a lone node says how to upgrade, until the outdated peer has gone`() async throws {
    try await withDirectory { directory in
      let old = try await outdatedNode(in: directory)
      let new = try await TestNode("new", join: [old.address], directory: directory) {
        $0.joinTimeout = .milliseconds(500)
      }
      #expect(await !new.cluster.join())
      try await eventually { await isToldToStopAll(new) }
      await old.stop()
      try await eventually { await new.cluster.versionConflict == nil }
      await new.stop()
    }
  }

  @Test func `an outdated peer is a conflict although a compatible one responds first`() async throws {
    try await withCluster(["a"]) { nodes, directory in
      let old = try await outdatedNode(in: directory)
      let new = try await TestNode("new", join: [nodes[0].address, old.address], directory: directory) {
        $0.joinGrace = .seconds(60)
        $0.links.handshakeTimeout = .seconds(60)
      }
      let pause = DispatchSemaphore(value: 0)
      old.loop.execute { _ = pause.wait(timeout: .now() + 60) }
      let join = Task { await new.cluster.join() ? await isToldToStopAll(new) : false }
      try await new.sees(nodes[0].name, .alive)
      // Time for a join that would not wait to end.
      try await Task.sleep(for: .milliseconds(200))
      pause.signal()
      #expect(await join.value)
      #expect(new.log.contains(.error, "this node stays unready"))

      await old.stop()
      try await eventually { await new.cluster.versionConflict == nil }
      await new.stop()
    }
  }

  @Test func `an outdated member of a seed's cluster is a conflict, and its address is saved`() async throws {
    try await withDirectory { directory in
      let between = try await TestNode("between", directory: directory) { $0.protocols = (oldest - 1)...oldest }
      let old = try await outdatedNode(join: [between.address], in: directory)
      #expect(await old.cluster.join())
      let new = try await TestNode("new", join: [between.address], directory: directory)
      #expect(await new.cluster.join())
      #expect(await isToldToStopAll(new))
      let addresses = Set([between, old].map { MemberAddress($0.address) })
      try await eventually { Set(PeerSnapshot(reading: "\(directory)/new.peers").peers) == addresses }
      for node in [new, old, between] { await node.stop() }
    }
  }

  @Test func `a newer peer is no conflict beside a compatible one`() async throws {
    try await withCluster(["a"]) { nodes, directory in
      let next = SWIM.supportedProtocols.upperBound + 1
      let newer = try await TestNode("newer", directory: directory) { $0.protocols = next...next }
      let node = try await TestNode("b", join: [nodes[0].address, newer.address], directory: directory) {
        $0.joinGrace = .seconds(60)
      }
      #expect(await node.cluster.join())
      #expect(await node.cluster.versionConflict == nil)
      for node in [node, newer] { await node.stop() }
    }
  }
}
