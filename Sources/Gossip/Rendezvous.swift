/// Assigns queues to members without coordination, by rendezvous hashing.
///
/// Each member has a deterministic weight for each queue, and the highest wins. When a member departs, only its own
/// queues move, and they spread evenly over the others (Thaler and Ravishankar, "Using name-based mappings to increase
/// hit rates", 1998: highest random weight).
public enum Rendezvous {
  /// Returns a member's weight for a queue. This is part of the protocol: all versions must compute the same value.
  public static func weight(_ queue: String, _ member: MemberName) -> UInt64 {
    var hash = StableHash()
    hash.add(queue.utf8)
    // 0xFF never occurs in UTF-8, so it separates the two names unambiguously.
    hash.add(CollectionOfOne(0xFF))
    hash.add(member.rawValue.utf8)
    return hash.value
  }

  /// Returns the member with the highest weight for a queue; ties go to the greater name.
  /// - Returns: `nil` if `members` is empty.
  public static func winner(of queue: String, among members: [MemberName]) -> MemberName? {
    members.max { (weight(queue, $0), $0) < (weight(queue, $1), $1) }
  }
}

/// A hash that is the same on every machine and in every version: FNV-1a with the SplitMix64 finalizer, since FNV alone
/// gives similar strings similar high bits.
package struct StableHash {
  private var state: UInt64 = 0xCBF2_9CE4_8422_2325

  package init() {}

  package mutating func add(_ bytes: some Sequence<UInt8>) {
    for byte in bytes { state = (state ^ UInt64(byte)) &* 0x100_0000_01B3 }
  }

  package var value: UInt64 { SeededGenerator.mix(state) }
}
