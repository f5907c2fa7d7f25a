import ExactText
import Gossip

/// Shows on a link with certificates that a peer also has a cluster key, so that removing a key excludes its holders.
///
/// A proof is a count and one tag for each key. Tags depend on the connection and the sender's role, so they can be
/// neither replayed nor reflected.
struct KeyProof {
  let keyring: Keyring
  let channelBinding: [UInt8]

  private static let tagBytes = 32

  func framed(by role: Handshake.Role) -> [UInt8] {
    let tags = tags(of: role)
    return [UInt8(tags.count)] + tags.joined()
  }

  /// Removes a proof from the start of the buffer.
  /// - Returns: the indexes of this node's keys that the peer has; `nil` while the proof is incomplete.
  func take(from buffer: inout [UInt8], by role: Handshake.Role) -> [Int]? {
    guard let count = buffer.first else { return nil }
    let end = 1 + Int(count) * Self.tagBytes
    guard buffer.count >= end else { return nil }
    let received = Set(stride(from: 1, to: end, by: Self.tagBytes).map { Array(buffer[$0...].prefix(Self.tagBytes)) })
    buffer.removeFirst(end)
    let expected = tags(of: role)
    return expected.indices.filter { received.contains(expected[$0]) }
  }

  private func tags(of role: Handshake.Role) -> [[UInt8]] {
    let label = "hero link proof \(role == .dialler ? "client" : "server") \(channelBinding.hexadecimal)"
    return (0..<min(keyring.count, Int(UInt8.max))).map { keyring.derivedKey($0, label: label) }
  }
}
