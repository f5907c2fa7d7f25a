import ExactText

/// A 256-bit cluster key, written as 64 hexadecimal digits. Printing and reflection never show it.
package struct ClusterKey: Hashable, Sendable, CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable
{
  /// The number of hexadecimal digits in a written key.
  package static let digits = 64
  private let bytes: [UInt8]

  /// Parses a key; fails unless `text` is exactly 64 hexadecimal digits.
  package init?(_ text: some StringProtocol) {
    guard text.utf8.count == Self.digits, let bytes = [UInt8](hexadecimal: text) else { return nil }
    self.bytes = bytes
  }

  private init(bytes: [UInt8]) { self.bytes = bytes }

  /// Generates a key with the system's random number generator.
  package static func random() -> ClusterKey { ClusterKey(bytes: .random(count: digits / 2)) }

  /// Returns the raw 32 bytes, for encrypting and decrypting packets.
  package func reveal() -> [UInt8] { bytes }

  /// Returns the key in lowercase hexadecimal, as a key file stores it.
  package func revealHexadecimal() -> String { bytes.hexadecimal }

  package var description: String { "***" }
  package var debugDescription: String { "***" }
  package var customMirror: Mirror { Mirror(self, children: []) }
}
