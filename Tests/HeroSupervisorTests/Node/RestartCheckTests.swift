import Cluster
import Gossip
import JSON
import JobModel
import NodeSettings
import Terminal
import TestKit
import Testing

@testable import Node

@Suite(.timeLimit(.minutes(5))) struct RestartCheckTests {
  private static let oldest = SWIM.supportedProtocols.lowerBound
  private let directory = TemporaryDirectory()

  /// Checks a restart of n1, whose running program speaks the protocols up to `newest`.
  private func check(running newest: UInt8, members: [JSON] = [], isRefusedFor reason: String?) async throws {
    let program = directory.write(
      "#!/bin/sh\n" + #"[ "$*" = 'version --json' ] && echo '{"version": "v\#(newest)", "peer_protocol": \#(newest)}'"#,
      to: "running", mode: 0o700)
    try await withLoop { loop in
      var failure: CommandFailure?
      do throws(CommandFailure) {
        try await RestartCheck.refuseSkippedRelease(of: NodeName(trusted: "n1"), running: program, on: loop) { members }
      } catch {
        failure = error
      }
      guard let reason else { return #expect(failure == nil) }
      let text = try #require(failure).rendered
      #expect(text.contains(reason) && text.contains("stop all nodes"), "\(text)")
    }
  }

  private func peer(_ state: MemberState, _ version: String) -> JSON {
    ["name": "n2", "state": .string("\(state)"), "version": .string(version)]
  }

  @Test func `a program does not take over from one that is too old`() async throws {
    try await check(running: Self.oldest - 1, isRefusedFor: "node n1 runs v\(Self.oldest - 1)")
    try await check(running: Self.oldest, isRefusedFor: nil)
  }

  @Test(arguments: MemberState.allCases)
  func `only a live member that is too old prevents a restart`(state: MemberState) async throws {
    let reason = [.alive, .suspect].contains(state) ? "node n2 runs 0.5.0" : nil
    try await check(running: Self.oldest, members: [peer(state, "0.5.0")], isRefusedFor: reason)
    // A node without a cluster lists itself without a version.
    let others = [OutdatedPeers.previousRelease, Program.version, "0.100.0", "1.0.0", ""].map { peer(state, $0) }
    try await check(running: Self.oldest, members: others, isRefusedFor: nil)
  }

  @Test(arguments: [true, false])
  func `only in a cluster must the running node list its members`(isMember: Bool) async throws {
    let cluster = isMember ? #", "cluster": {"listen": "127.0.0.1:7946"}"# : ""
    let file = directory.write(
      #"{"auth": {"admin_secrets": ["0123456789abcdef0123456789abcdef"]}\#(cluster)}"#, to: "node.json", mode: 0o600)
    let environment = ["HERO_DATA_DIR": directory.path, "HERO_NODE_NAME": "n1", "HOME": directory.path]
    let configuration = try ConfigurationLoader(file: file, environment: environment).load().configuration
    try await withLoop { loop in
      var failure: CommandFailure?
      do throws(CommandFailure) { _ = try await RestartCheck.members(configuration, on: loop) } catch {
        failure = error
      }
      #expect(failure?.message.contains("cannot reach a node") == (isMember ? true : nil))
    }
  }

  @Test func `after a full stop, a member that is still down prevents no restart`() async throws {
    try await check(running: SWIM.supportedProtocols.upperBound, members: [peer(.suspect, "0.5.0")], isRefusedFor: nil)
  }
}
