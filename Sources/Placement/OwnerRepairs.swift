import Gossip

/// Finds the runners whose rows in a shared store stay behind their claims, as after a loss of commits.
///
/// The row decides who may dispatch, but calls follow the claim. So the row's owner takes a still higher epoch.
package struct OwnerRepairs: Sendable {
  private var suspects: [RegisteredRunner: ContinuousClock.Instant] = [:]

  /// A read may be older than a claim.
  private static let outdatedTime = Duration.seconds(2)
  /// A removal deletes the row before it is announced.
  private static let missingTime = Duration.seconds(10)

  package init() {}

  /// Returns the registrations that this node should save and host.
  /// - Parameters:
  ///   - changing: the runners that this node is removing or acquiring.
  ///   - leaseholders: the peers with a lease. One that gossip does not reach may have removed a runner.
  package mutating func due(
    _ rows: [OwnedRunner], _ ownership: Ownership, changing: Set<RunnerName>, leaseholders: [NodeName],
    at now: ContinuousClock.Instant
  ) -> [RegisteredRunner] {
    var found: [(entry: RegisteredRunner, patience: Duration)] = []
    for row in rows where row.isMine {
      if let entry = Self.repair(of: row.runner, ownership) { found.append((entry, Self.outdatedTime)) }
    }
    if leaseholders.allSatisfy({ ownership.isPresent($0.member) }) {
      let stored = Set(rows.map(\.runner.name))
      for (name, claim) in ownership.claims where !stored.contains(name) {
        let heir = ownership.isPresent(claim.owner) ? claim.owner : ownership.place(claim.queueName)?.member
        if heir == ownership.me { found.append((RegisteredRunner(next: claim, name), Self.missingTime)) }
      }
    }
    found.removeAll { changing.contains($0.entry.name) }
    suspects = Dictionary(uniqueKeysWithValues: found.map { ($0.entry, suspects[$0.entry] ?? now) })
    return found.filter { now - suspects[$0.entry, default: now] >= $0.patience }.map(\.entry)
  }

  private static func repair(of stored: RegisteredRunner, _ ownership: Ownership) -> RegisteredRunner? {
    let epoch = ownership.nextEpoch(stored.name)
    guard epoch > stored.epoch else { return nil }
    guard let claim = ownership.claims[stored.name] else {
      // The removal was lost, and with it the ends of the runner's jobs.
      return RegisteredRunner(name: stored.name, queue: stored.queue, isStopped: stored.isStopped, epoch: epoch)
    }
    let agrees =
      claim.epoch == stored.epoch && claim.owner == ownership.me && (claim.state == .stopped) == stored.isStopped
    return agrees ? nil : RegisteredRunner(next: claim, stored.name)
  }
}
