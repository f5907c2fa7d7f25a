import Cluster
import DequeModule
import EventLoop
import Gossip
import JobModel
import Logging

/// What the members have replied about a list of claims.
package struct NameFindings: Sendable {
  /// By the index of the claim. A claim that is free everywhere has no entry.
  package var obstacles: [Int: [(node: NodeName, obstacle: NameObstacle)]] = [:]
  /// The members that were not asked or did not reply.
  package var unchecked: Set<NodeName> = []

  /// The nodes that have this obstacle to a claim.
  func nodes(with obstacle: NameObstacle, at index: Int) -> [NodeName] {
    obstacles[index]?.filter { $0.obstacle == obstacle }.map(\.node) ?? []
  }

  package var isBusy: Bool { obstacles.values.contains { $0.contains { $0.obstacle == .busy } } }
}

/// Puts claims to all reachable peers, in rounds of one call per peer. Claims gather while a round is in flight, as
/// steps do for a group commit, and are answered in the order in which they came.
actor InquiryRounds: NodeActor {
  /// A peer is busy after a restart in place, and is not skipped for this long.
  private static let settlingTime = Duration.seconds(20)
  /// The most claims in a round, which keeps a peer's work far below the timeout.
  private static let capacity = 512

  private struct Round {
    var claims: [NameClaim] = []
    let findings: Promise<NameFindings>
  }

  nonisolated let core: NodeCore
  private var unsent: Deque<Round> = []
  private var isSending = false
  private var marks: [NodeName: NameLedger.Mark] = [:]
  /// The peers that are not asked, with the incarnation that failed to reply. A restart ends that at once.
  private var silent: [NodeName: Incarnation] = [:]

  init(_ core: NodeCore) { self.core = core }

  /// A peer that takes longer counts as unreachable until it replies again.
  private var timeout: Duration { max(.seconds(1), (view.cluster?.configuration.settings.probeTimeout ?? .zero) * 2) }

  func ask(_ claims: [NameClaim]) async -> NameFindings {
    var all = NameFindings()
    for start in stride(from: 0, to: claims.count, by: Self.capacity) {
      let part = claims[start...].prefix(Self.capacity)
      if unsent.last.map({ $0.claims.count + part.count > Self.capacity }) ?? true {
        unsent.append(Round(findings: Promise(on: core.loop)))
      }
      let last = unsent.count - 1
      let (offset, promise) = (unsent[last].claims.count, unsent[last].findings)
      unsent[last].claims += part
      if !exchange(&isSending, with: true) { core.tasks.start { await self.sendAll() } }
      let findings = await promise.value()
      if !findings.unchecked.isEmpty { all.unchecked.formUnion(findings.unchecked) }
      if findings.obstacles.isEmpty { continue }
      for index in 0..<part.count { all.obstacles[start + index] = findings.obstacles[offset + index] }
    }
    return all
  }

  private func sendAll() async {
    while let round = unsent.popFirst() {
      var outcome = await send(round.claims)
      // The first inquiry of a process only yields its mark. Repeating it here keeps later claims from overtaking.
      if !outcome.isComplete { outcome = await send(round.claims) }
      round.findings.resolve(outcome.findings)
    }
    isSending = false
  }

  private func send(_ claims: [NameClaim]) async -> (findings: NameFindings, isComplete: Bool) {
    var (findings, isComplete) = (NameFindings(), true)
    var asked: [Member] = []
    for member in view.ownership.members.values where member.name != node.member {
      if member.isPresent, silent[member.nodeName] != member.incarnation {
        asked.append(member)
      } else if member.isPresent, await isSettling(member) {
        asked.append(member)
      } else {
        findings.unchecked.insert(member.nodeName)
      }
    }
    let replies = await asked.concurrentMap { try? await self.inquire($0, claims) }
    for (member, reply) in zip(asked, replies) {
      let peer = member.nodeName
      guard let reply else {
        findings.unchecked.insert(peer)
        noteSilence(of: member)
        continue
      }
      marks[peer] = reply.mark
      for (index, obstacle) in reply.obstacles { findings.obstacles[index, default: []].append((peer, obstacle)) }
      if reply.isComplete { continue }
      isComplete = false
      for index in claims.indices { findings.obstacles[index, default: []].append((peer, .busy)) }
    }
    return (findings, isComplete)
  }

  private func inquire(_ member: Member, _ claims: [NameClaim]) async throws(SupervisorError) -> NameReply {
    let inquiry = NameInquiry(asker: node, since: marks[member.nodeName], claims: claims)
    var limit = timeout
    while true {
      do throws(SupervisorError) {
        return try await peers.ask(member.nodeName, within: limit, "a check of job ids") {
          try await $0.call(Calls.inquire, inquiry)
        }
      } catch {
        guard !Task.isCancelled, await isSettling(member), view.isPresent(member.name) else { throw error }
        // A longer limit lets a slow reply arrive, and the pause keeps a quick failure from spinning.
        limit = min(limit * 2, Self.settlingTime)
        try? await core.loop.sleep(for: .milliseconds(20))
      }
    }
  }

  private func isSettling(_ member: Member) async -> Bool {
    await view.cluster?.isRestarting(member.name, orWasWithin: Self.settlingTime) == true
  }

  // MARK: Silent peers

  private func noteSilence(of member: Member) {
    guard !Task.isCancelled else { return }
    silent[member.nodeName] = member.incarnation
    core.logger.notice(
      "accepting jobs without checking their ids at a member that does not reply",
      metadata: ["node": "\(member.nodeName)"])
    core.tasks.start { await self.probe(member) }
  }

  /// Sends empty inquiries until the peer replies in time, or is no longer this incarnation of a live member.
  private func probe(_ member: Member) async {
    while let now = view.ownership.members[member.name], now.isPresent, now.incarnation == member.incarnation,
      (try? await inquire(member, [])) == nil, await view.change(within: .milliseconds(50))
    {}
    if silent[member.nodeName] == member.incarnation { silent[member.nodeName] = nil }
  }
}
