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
  /// Those of them that may hold each claim's id or key, by the index of the claim.
  package var holders: [Int: [NodeName]] = [:]
  /// Whether `holders` is known, which takes a cluster whose members all keep each other's names.
  package var knowsHolders = true
  /// Set unless a majority has replied.
  package var missingVoters: [NodeName]?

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

  private let ofPeers: PeerNames
  /// When a round has last gone without a majority. The rounds behind it do not wait again.
  private var lastShortfall: ContinuousClock.Instant?

  init(_ core: NodeCore, _ ofPeers: PeerNames) { (self.core, self.ofPeers) = (core, ofPeers) }

  var voters: MajorityKeeper? { view.cluster?.assumeIsolated { $0.majorityKeeper } }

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
      if !findings.knowsHolders { all.knowsHolders = false }
      all.missingVoters = all.missingVoters ?? findings.missingVoters
      if findings.obstacles.isEmpty, findings.holders.isEmpty { continue }
      for index in 0..<part.count {
        all.obstacles[start + index] = findings.obstacles[offset + index]
        all.holders[start + index] = findings.holders[offset + index]
      }
    }
    return all
  }

  private func sendAll() async {
    while let round = unsent.popFirst() {
      let start = ContinuousClock.now
      let waits = lastShortfall.map { $0.duration(to: start) > .seconds(1) } ?? true
      var findings = await sendCompletely(round.claims, skipsSilent: true)
      while findings.missingVoters != nil, waits, await voters?.mayWait(since: start) == true,
        (try? await core.loop.sleep(for: .milliseconds(20))) != nil
      {
        findings = await sendCompletely(round.claims, skipsSilent: false)
      }
      if findings.missingVoters != nil, waits { lastShortfall = .now }
      round.findings.resolve(findings)
    }
    isSending = false
  }

  private func sendCompletely(_ claims: [NameClaim], skipsSilent: Bool) async -> NameFindings {
    var outcome = await send(claims, skipsSilent: skipsSilent)
    // The first inquiry of a process only yields its mark. Repeating it here keeps later claims from overtaking.
    if !outcome.isComplete { outcome = await send(claims, skipsSilent: skipsSilent) }
    guard let voters, await voters.isActive else {
      outcome.findings.knowsHolders = false
      return outcome.findings
    }
    // A member whose disk hangs cannot reply, but it stores no job either.
    let ownership = view.ownership
    let unwritable = ownership.impaired.filter { $1.grade == .cannotWrite && ownership.isPresent($0) }.keys
    var responders = outcome.responders
    if !outcome.findings.unchecked.isEmpty, await voters.shortfall(of: responders.union(unwritable)) == nil {
      responders = await findHolders(of: claims, asking: responders, in: &outcome.findings)
    }
    outcome.findings.missingVoters = await voters.shortfall(of: responders.union(unwritable))?.missing.map(\.nodeName)
    return outcome.findings
  }

  /// Asks this node and its peers which of the unchecked members have asked for the names earlier.
  /// - Returns: the peers that have replied.
  private func findHolders(of claims: [NameClaim], asking peers: Set<MemberName>, in findings: inout NameFindings) async
    -> Set<MemberName>
  {
    let (unchecked, asked, limit) = (findings.unchecked.sorted(), Array(peers), timeout)
    let inquiry = NameInquiry(asker: node, since: nil, claims: claims)
    let replies = await asked.concurrentMap { peer in
      try? await self.peers.ask(peer.nodeName, within: limit, "a check of job ids") {
        try await $0.call(Calls.findHolders, (inquiry, among: unchecked))
      }
    }
    // Without its own lists, this node cannot tell that any name is free.
    let own = (try? await ofPeers.holders(of: claims, among: unchecked)) ?? claims.map { _ in unchecked }
    for reply in replies.compactMap(\.self) + [own] {
      for (index, holders) in zip(claims.indices, reply) where !holders.isEmpty {
        findings.holders[index] = Set(holders).union(findings.holders[index] ?? []).sorted()
      }
    }
    return Set(zip(asked, replies).filter { $1 != nil }.map(\.0))
  }

  private func send(_ claims: [NameClaim], skipsSilent: Bool) async -> (
    findings: NameFindings, responders: Set<MemberName>, isComplete: Bool
  ) {
    var (findings, isComplete) = (NameFindings(), true)
    var asked: [Member] = []
    for member in view.ownership.members.values where member.name != node.member {
      if member.isPresent, !skipsSilent || silent[member.nodeName] != member.incarnation {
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
    return (findings, Set(zip(asked, replies).lazy.filter { $1 != nil }.map(\.0.name)), isComplete)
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
    guard !Task.isCancelled, silent.updateValue(member.incarnation, forKey: member.nodeName) != member.incarnation
    else {
      return
    }
    core.logger.notice(
      "a member does not reply to checks of job ids; they continue without it",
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
