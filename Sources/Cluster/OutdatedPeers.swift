import Gossip

/// The live peers whose release is too old to share a cluster with this one.
package struct OutdatedPeers: Sendable {
  /// The oldest release that is not outdated.
  package static let previousRelease = "0.6.0"
  /// What an operator must do about them.
  package static let advice = "stop all nodes, upgrade them and start them, or upgrade to \(previousRelease) first"

  /// Whether a program that offers these protocols is too old, whatever the cluster's protocol floor.
  package static func isOutdated(_ protocols: ClosedRange<UInt8>) -> Bool {
    protocols.upperBound < SWIM.supportedProtocols.lowerBound
  }

  /// Like `isOutdated(_:)`, for the API, which lists the members' releases but not their protocols.
  package static func isOutdated(release: String) -> Bool {
    func numbers(_ release: String) -> [Int] { release.split(separator: ".").map { Int($0) ?? .max } }
    return !release.isEmpty && numbers(release).lexicographicallyPrecedes(numbers(previousRelease))
  }

  private var reasons: [MemberAddress: String] = [:]

  var addresses: [MemberAddress] { reasons.keys.sorted() }
  /// Describes one of them; `nil` if there is none.
  var reason: String? { addresses.first.flatMap { reasons[$0] } }

  /// Notes how the latest attempt to link to an address ended.
  mutating func note(_ refusal: LinkRefusal?, at address: MemberAddress) {
    if let refusal, case .protocolVersions(let theirs, _) = refusal, Self.isOutdated(theirs) {
      reasons[address] = "\(address): \(refusal)"
    } else {
      reasons[address] = nil
    }
  }

  /// Adds those that a compatible peer lists as alive, since a new node may know no other address than that peer's.
  mutating func add(from updates: [MemberUpdate], ours: ClosedRange<UInt8>) {
    for update in updates where update.state == .alive && Self.isOutdated(update.profile.protocols) {
      let refusal = LinkRefusal.protocolVersions(theirs: update.profile.protocols, ours: ours)
      note(refusal, at: update.profile.address)
    }
  }
}
