import Cluster
import EventLoop
import Gossip
import Logging
import Supervisor
import SupervisorAPI

/// Keeps routine work from filling the quotas of replicated records.
struct RecordUpkeep {
  private let keeper: RecordKeeper
  /// News of a member and its records arrive separately, so a mismatch between them counts only in a second pass.
  private var mismatched: Set<Record> = []

  init(keeper: RecordKeeper) { self.keeper = keeper }

  /// Runs until it is cancelled.
  mutating func run(in cluster: ClusterNode?, keys: KeyDirectory, on loop: EventLoop, logger: Logger) async {
    let interval = Duration.seconds(TestDelays.capped(30))
    await loop.repeating("tidy the cluster's records", every: interval, first: .seconds(1), logger: logger) {
      try await keeper.raiseProtocolFloor(to: ClusterVersions.peerProtocols.lowerBound)
      try await keys.publishSubmitters(in: keeper)
      let members = await cluster?.members.map { ($0.name, $0.isPresent) }
      try await tidy(presence: members.map { Dictionary($0) { $1 } })
    }
  }

  /// - Parameter presence: whether each member is present; `nil` without a cluster.
  mutating func tidy(presence: [MemberName: Bool]?) async throws(RecordsUnwritable) {
    await keeper.expireIfCrowded()
    try await keeper.compact(.runNote)
    try await keeper.compact(.plan)
    guard let presence else { return }
    // The labels and resources of former members, and the tombstones of those that have returned.
    let current = [RecordKind.labels, .nodeResources].flatMap(await keeper.map.all).filter {
      presence[MemberName($0.name.rawValue)] == ($0.isRemoved ? true : nil)
    }
    try await invert(exchange(&mismatched, with: Set(current)).intersection(current))
  }

  /// Removes live records, and restores removed ones.
  private func invert(_ records: Set<Record>) async throws(RecordsUnwritable) {
    if records.isEmpty { return }
    _ = try await keeper.change(each: records.map(\.subject)) { (_, known, _) throws(Never) in
      guard let known, records.contains(known) else { return nil }
      return known.isRemoved ? .set(body: known.body) : .remove(body: known.body)
    }
  }
}
