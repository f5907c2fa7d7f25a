import Gossip

// Replication of records. `RecordKeeper` persists them.

extension ClusterNode {
  /// Publishes records by gossip and pushes them to linked peers, waiting up to a second for acknowledgements.
  public func announce(_ records: [Record]) async {
    await gossip?.perform { swim, now in records.flatMap { swim.record($0, at: now) } }
    await tell(MembershipState(records: records))
  }

  /// How many updates, claims and records were rejected for an implausibly high counter.
  public var refusedLeaps: Int {
    get async { await gossip?.membership.rejectedCounters ?? 0 }
  }

  /// Counts of the suspicions, failures and refutations that this node has seen.
  public var verdicts: Verdicts {
    get async { await gossip?.membership.verdicts ?? Verdicts() }
  }

  /// All records, by kind and name.
  public var allRecords: [Record] {
    get async { await gossip?.membership.records.all ?? [] }
  }

  /// Makes all members forget a member that failed or left, now instead of after 72 hours. Waits up to a second for
  /// linked peers; offline members follow when they return.
  /// - Throws: `ForgetRefusal`.
  public func forget(_ peer: MemberName) async throws(ForgetRefusal) {
    guard let swim = await gossip?.membership, swim[peer] != nil else { throw .unknown }
    guard let (subject, body) = swim.forgetting(peer) else { throw .present }
    guard let records else {
      return await announce([
        Record(kind: subject.kind, name: subject.name, version: GossipNode.date, author: name, body: body)
      ])
    }
    do throws(RecordsUnwritable) {
      _ = try await records.change(subject) { (_, _) throws(Never) in .state(body: body) }
    } catch {
      throw .unwritable(error.reason)
    }
  }
}
