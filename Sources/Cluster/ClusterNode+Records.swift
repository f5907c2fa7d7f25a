import Gossip
import Logging

// Replication of records. `RecordKeeper` persists them.

extension ClusterNode {
  /// Publishes records by gossip and pushes them to linked peers, waiting up to a second for acknowledgements.
  public func announce(_ records: [Record]) async {
    await spread(records)
    await pushPull?.push(MembershipState(records: records))
  }

  /// Publishes records by gossip only.
  func spread(_ records: [Record]) async {
    await gossip?.perform { swim, now in records.flatMap { swim.record($0, at: now) } }
  }

  /// See `RecordKeeper.confirmDatabase`.
  package func confirmDatabase() async { await records?.confirmDatabase() }

  /// How many gossiped items were rejected for an implausibly high incarnation, epoch, revision or version.
  public var refusedCounterJumps: Int {
    get async { await gossip?.membership.rejectedCounters ?? 0 }
  }

  /// Counts of the suspicions, failures and refutations that this node has seen.
  public var verdicts: Verdicts {
    get async { await gossip?.membership.verdicts ?? Verdicts() }
  }

  /// Makes all members forget a member that failed or left. Waits up to a second for
  /// linked peers; offline members follow when they return.
  /// - Throws: `ForgetRefusal`.
  public func forget(_ peer: MemberName) async throws(ForgetRefusal) {
    guard let swim = await gossip?.membership, swim[peer] != nil else { throw .unknown }
    guard let (subject, body) = swim.makeForgetRecord(peer) else { throw .present }
    do { try await publish(subject, body: body) } catch { throw .unwritable(error.reason) }
  }

  /// Returns the current version of a record.
  package func record(_ subject: Record.Subject) async -> Record? { await gossip?.membership.records[subject] }

  /// See `GossipNode.memberRecords`.
  package func memberRecords(of kind: RecordKind) async -> [MemberName: Record] {
    await gossip?.memberRecords(of: kind) ?? [:]
  }

  /// Announces a new version of a record, after persisting it if this node has a `RecordKeeper`.
  package func publish(_ subject: Record.Subject, body: [UInt8], isRemoved: Bool = false)
    async throws(RecordsUnwritable)
  {
    guard let records else {
      let record = Record(
        kind: subject.kind, name: subject.name, version: GossipNode.date, author: name, isRemoved: isRemoved, body: body
      )
      return await announce([record])
    }
    let change: RecordKeeper.Change = isRemoved ? .remove(body: body) : .set(body: body)
    _ = try await records.change(subject) { (_, _) throws(Never) in change }
  }

  // MARK: Isolation

  /// The members that report that no peer can call them.
  public var isolatedMembers: Set<MemberName> {
    get async { await gossip?.membership.isolated ?? [] }
  }

  /// Tells the cluster, by a replicated record, when this node becomes isolated and when that ends.
  ///
  /// A node is isolated once it has had live peers but no link to any of them for `PathFaults.linkTimeout`. No peer can
  /// call it then, but the record can still spread by gossip over UDP.
  func publishIsolation() async {
    let isIsolated = isolation.map { $0 >= PathFaults.linkTimeout } ?? false
    guard await isolatedMembers.contains(name) != isIsolated else { return }
    do { try await publish(SWIM.isolationSubject(of: name), body: [], isRemoved: !isIsolated) } catch {
      logger.debug("cannot publish this node's isolation state, trying again", metadata: ["reason": "\(error.reason)"])
    }
  }
}
