import Gossip

// Clusters whose members run different releases.

extension ClusterNode {
  /// Excludes protocols without `feature` from the cluster for good, unless a known member depends on one.
  /// - Returns: the members that must be upgraded or forgotten first; empty on success.
  package func require(_ feature: ClusterFeature) async throws(RecordsUnwritable) -> [Member] {
    guard let me = await member(name), me.profile.protocols.lowerBound < feature.version else { return [] }
    let older = await members.filter { !$0.supports(feature) }
    if older.isEmpty { try await publish(.protocolFloor(feature.version), body: []) }
    return older
  }

  /// Stops offering the protocols that a record excludes, in gossip and in handshakes.
  func applyProtocolFloor(_ record: Record) async {
    guard let offered = await identity?.hello.profile.protocols, record.narrowing(offered) != offered else { return }
    await identity?.offer(record.narrowing(offered))
    await gossip?.perform { swim, now in
      var profile = swim.me.profile
      profile.protocols = record.narrowing(profile.protocols)
      return swim.update(profile, at: now)
    }
  }
}

/// The versions of this module's formats.
package enum ClusterVersions {
  package static let peerProtocols = SWIM.supportedProtocols
  /// Names the oldest release that may use data with this protocol floor. The store's schema excludes those before 0.3.0.
  package static func oldestRelease(floor: UInt8) -> String { floor < 8 ? "0.3.0" : floor < 9 ? "0.4.0" : "0.6.0" }
  /// The format of the `records` file.
  package static let records = 2
}
