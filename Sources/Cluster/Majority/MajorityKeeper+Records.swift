import EventLoop
import Gossip

/// The voters that a decision would have needed.
package struct NoMajority: Error, Hashable, Sendable {
  package let missing: [MemberName]
}

// A change of a definition starts from a majority's records, and succeeds once a majority has the result. Any two
// majorities share a voter, so no change is based on a record that an acknowledged one has replaced.
extension MajorityKeeper {
  /// How long a decision waits for a majority.
  package nonisolated var patience: Duration { node.configuration.settings.probeTimeout * 2 + .seconds(3) }

  /// Returns the voters that are missing if these peers and this node are too few to decide; `nil` if they suffice.
  package func shortfall(of peers: Set<MemberName>) -> NoMajority? {
    guard let majority, !majority.suffice(peers, at: Self.now) else { return nil }
    let holders = Set(majority.voters.states.keys.map(majority.voters.holder))
    return NoMajority(missing: holders.subtracting(peers + [node.name]).sorted())
  }

  /// Whether it is worth waiting for more voters.
  package func mayWait(since start: ContinuousClock.Instant) -> Bool {
    guard let majority, majority.hasLease(at: Self.now), !Task.isCancelled, !node.isClosed else { return false }
    return start.duration(to: .now) < patience || majority.awaitsRestart(at: Self.now)
  }

  /// Merges a majority's records for these subjects.
  package func refresh(_ subjects: [Record.Subject]) async throws(NoMajority) {
    if let missing = status.missing { throw NoMajority(missing: missing) }
    let map = await records.map
    try await askMajority(.read(subjects.map { RecordVersion(subject: $0, version: map[$0]?.version ?? 0) }))
  }

  /// Returns once a majority has these records.
  func replicate(_ records: [Record]) async throws(NoMajority) { try await askMajority(.store(records)) }

  /// Returns once a peer has this node's record of a subject, or can no longer act without it. After a whole lease, a
  /// voter has either lost that, or met a majority, which has the record. A shared store is read again much sooner.
  package func deliver(_ subject: Record.Subject, to peer: MemberName) async {
    let isShared = await records.usesDatabase
    guard peer != node.name, isShared || status.leaseholders.contains(peer), let record = await records.map[subject]
    else { return }
    await withTaskGroup { [loop = node.loop] group in
      group.addTask { _ = await self.insist(on: MajorityMessage.store([record]).wireBytes, at: peer) }
      if isShared {
        group.addTask { try? await loop.sleep(for: DatabaseRecords.freshness) }
      } else {
        group.addTask { _ = await self.awaitAbsence(of: peer, evenWithoutLease: true) }
      }
      await group.next()
      group.cancelAll()
    }
  }

  private func askMajority(_ message: MajorityMessage) async throws(NoMajority) {
    guard shortfall(of: []) != nil, let voters = majority?.voters.states.keys.filter({ $0 != node.name }) else {
      return
    }
    let (bytes, start) = (message.wireBytes, ContinuousClock.now)
    let shortfall = await withTaskGroup(of: MemberName?.self) { group -> NoMajority? in
      defer { group.cancelAll() }
      for voter in voters { group.addTask { await self.insist(on: bytes, at: voter) ? voter : nil } }
      // A proof of a crash may arrive meanwhile.
      let tick: @Sendable () async -> MemberName? = { [loop = node.loop] in
        try? await loop.sleep(for: .milliseconds(50))
        return nil
      }
      group.addTask { await tick() }
      var responders: Set<MemberName> = []
      while let response = await group.next() {
        if let response { responders.insert(response) } else { group.addTask { await tick() } }
        guard self.shortfall(of: responders) != nil, mayWait(since: start) else { break }
      }
      return self.shortfall(of: responders)
    }
    if let shortfall { throw shortfall }
  }

  /// Repeats a request until the voter responds, and merges the records in the response.
  private func insist(on message: [UInt8], at voter: MemberName) async -> Bool {
    repeat {
      guard let link = await link(to: voter, within: patience),
        let response = try? await link.request(.majority, message, until: nil), !response.isEmpty,
        let records = try? Record.decode(Array(response.dropFirst()))
      else { continue }
      await merge(records)
      return true
    } while (try? await node.loop.sleep(for: .milliseconds(100))) != nil
    return false
  }

  private func merge(_ records: [Record]) async {
    if !records.isEmpty { await node.gossip.perform { swim, now in records.flatMap { swim.record($0, at: now) } } }
  }

  // MARK: Serving

  /// A response begins with 1, since an empty one is a refusal.
  func read(_ versions: [RecordVersion]) async -> [UInt8] {
    let map = await node.gossip.membership.records
    return [1]
      + Record.encoded(
        versions.compactMap { known in map[known.subject].flatMap { $0.version == known.version ? nil : $0 } })
  }

  func store(_ changed: [Record]) async -> [UInt8] {
    await merge(changed)
    await records.writeUnlessOverdue(after: .seconds(1))
    return [1] + Record.encoded([])
  }
}
