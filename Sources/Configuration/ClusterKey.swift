/// A 256-bit cluster key, written as 64 hexadecimal digits. Printing and reflection never show it.
package struct ClusterKey: Hashable, Sendable, CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable
{
  /// The number of hexadecimal digits in a written key.
  package static let digits = 64
  private let bytes: [UInt8]

  /// Parses a key; fails unless `text` is exactly 64 hexadecimal digits.
  package init?(_ text: some StringProtocol) {
    let values = text.utf8.compactMap(Self.value)
    guard text.utf8.count == Self.digits, values.count == Self.digits else { return nil }
    bytes = stride(from: 0, to: Self.digits, by: 2).map { values[$0] << 4 | values[$0 + 1] }
  }

  private init(bytes: [UInt8]) { self.bytes = bytes }

  /// Generates a key with the system's random number generator.
  package static func random() -> ClusterKey {
    var random = SystemRandomNumberGenerator()
    return ClusterKey(bytes: (0..<digits / 2).map { _ in random.next() })
  }

  /// Returns the raw 32 bytes, for encrypting and decrypting packets.
  package func reveal() -> [UInt8] { bytes }

  /// Returns the key in lowercase hexadecimal, as a key file stores it.
  package func written() -> String {
    let digits = Array("0123456789abcdef")
    return String(bytes.flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] })
  }

  private static func value(_ digit: UInt8) -> UInt8? {
    switch digit {
    case UInt8(ascii: "0")...UInt8(ascii: "9"): digit - UInt8(ascii: "0")
    case UInt8(ascii: "a")...UInt8(ascii: "f"): digit - UInt8(ascii: "a") + 10
    case UInt8(ascii: "A")...UInt8(ascii: "F"): digit - UInt8(ascii: "A") + 10
    default: nil
    }
  }

  package var description: String { "***" }
  package var debugDescription: String { "***" }
  package var customMirror: Mirror { Mirror(self, children: []) }
}
