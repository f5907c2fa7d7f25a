import Gossip

// Clusters whose members run different releases.

extension ClusterNode {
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

extension RecordKeeper {
  /// The lowest protocol version that may use this node's data.
  package var protocolFloor: UInt8 { map.all(of: .protocolFloor).protocolFloor }

  /// Excludes the protocols below `version` from this node's data, and from its cluster, for good.
  package func raiseProtocolFloor(to version: UInt8) async throws(RecordsUnwritable) {
    guard protocolFloor < version else { return }
    _ = try await change(.protocolFloor(version)) { (_, _) throws(Never) in .set(body: []) }
  }
}

/// The versions of this module's formats.
package enum ClusterVersions {
  package static let peerProtocols = SWIM.supportedProtocols
  /// Names the oldest release that may use data with this protocol floor: the previous one, or this one.
  package static func oldestRelease(floor: UInt8) -> String {
    floor < peerProtocols.upperBound ? OutdatedPeers.previousRelease : "0.7.0"
  }
  /// The format of the `records` file.
  package static let records = 2
}
