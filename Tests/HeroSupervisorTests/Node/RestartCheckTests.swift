import Gossip
import NodeSettings
import Terminal
import TestKit
import Testing

@testable import Cluster
@testable import Node

@Suite(.timeLimit(.minutes(5))) struct RestartCheckTests {
  private static let oldest = SWIM.supportedProtocols.lowerBound
  private let directory = TemporaryDirectory()

  /// Checks a restart of n1, whose running program speaks the protocols up to `newest`.
  private func check(
    running newest: UInt8, members: [MemberUpdate] = [], settings: String, isRefusedFor reason: String?
  ) async throws {
    let program = directory.write(
      "#!/bin/sh\n" + #"[ "$*" = 'version --json' ] && echo '{"version": "v\#(newest)", "peer_protocol": \#(newest)}'"#,
      to: "running", mode: 0o700)
    let file = directory.write("{\(settings)}", to: "node.json")
    let environment = ["HERO_DATA_DIR": directory.path, "HERO_NODE_NAME": "n1"]
    let configuration = try ConfigurationLoader(file: file, environment: environment).load().configuration
    let options = configuration.cluster.options
    try MembershipFile(path: "\(options.snapshotPath).state", cluster: options.cluster)
      .write(MembershipState(updates: members))
    try await withLoop { loop in
      var failure: CommandFailure?
      do throws(CommandFailure) {
        try await RestartCheck.refuseSkippedRelease(from: program, configuration, on: loop)
      } catch {
        failure = error
      }
      guard let reason else { return #expect(failure == nil) }
      let text = try #require(failure).rendered
      #expect(text.contains(reason) && text.contains("stop all nodes"), "\(text)")
    }
  }

  private static let cluster = #""cluster": {"listen": "127.0.0.1:7946"}"#
  private static let postgres = #""store": {"postgres": {"url": "postgres://127.0.0.1/none"}}"#

  private func peer(_ state: MemberState, speaking newest: UInt8) -> MemberUpdate {
    let profile = MemberProfile(address: MemberAddress("127.0.0.1:1"), version: "v\(newest)", protocols: 1...newest)
    return MemberUpdate(
      name: MemberName("n2"), state: state, incarnation: Incarnation(1), profile: profile, source: MemberName("n1"))
  }

  @Test(arguments: ["", cluster, "\(cluster), \(postgres)"])
  func `a program does not take over from one that is too old`(settings: String) async throws {
    try await check(running: Self.oldest - 1, settings: settings, isRefusedFor: "node n1 runs v\(Self.oldest - 1)")
    try await check(running: Self.oldest, settings: settings, isRefusedFor: nil)
  }

  @Test(arguments: MemberState.allCases)
  func `only a live member that is too old prevents a restart`(state: MemberState) async throws {
    let reason = [.alive, .suspect].contains(state) ? "node n2 runs v\(Self.oldest - 1)" : nil
    for (newest, reason) in [(Self.oldest - 1, reason), (Self.oldest, nil)] {
      let members = [peer(state, speaking: newest)]
      try await check(running: Self.oldest, members: members, settings: Self.cluster, isRefusedFor: reason)
    }
  }

  @Test(arguments: ["", "\(cluster), \(postgres)"])
  func `members that the node no longer saves do not count`(settings: String) async throws {
    let members = [peer(.alive, speaking: Self.oldest - 1)]
    try await check(running: Self.oldest, members: members, settings: settings, isRefusedFor: nil)
  }
}
