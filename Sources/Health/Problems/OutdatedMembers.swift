import EventLoop
import Gossip

/// Finds the members of the previous release that keep the cluster from using a feature.
package actor OutdatedMembers: NodeActor, ProblemDetector {
  package nonisolated let core: NodeCore
  private let ownership: any RunnerOwnership
  /// Those that may use the cluster's data, as of the latest search, which may read the store.
  private var holders: Set<MemberName> = []
  private var nextSearch = ContinuousClock.now

  private static var interval: Duration { .seconds(TestDelays.capped(10)) }

  package init(_ core: NodeCore, _ ownership: any RunnerOwnership) { (self.core, self.ownership) = (core, ownership) }

  package func problems(in check: ProblemCheck) async -> [Problem] {
    let feature = ClusterFeature.newDefaults
    let older = view.ownership.members.values.filter { !$0.supports(feature) }
    if older.isEmpty { return [] }
    if nextSearch <= .now, await core.store.unavailability() == nil {
      nextSearch = .now + Self.interval
      if let users = try? await ownership.dataUsers(among: older) { holders = Set(users.map(\.name)) }
    }
    return older.filter { holders.contains($0.name) }.map { member in
      Problem(
        .memberOutdated, subject: member.name.rawValue,
        cause: "it has version \(member.profile.version), so the cluster cannot use \(feature)",
        remedy: member.isPresent ? "upgrade it" : "upgrade and start it, or remove it with `cluster forget`")
    }
  }
}
