/// An address block in CIDR notation (RFC 4632; RFC 4291, section 2.3): `10.0.0.0/8`, `fd00::/8`, or a single address.
public struct AddressRange: Hashable, Sendable, CustomStringConvertible {
  private let address: SocketAddress
  /// The 4 or 16 bytes of the address.
  private let bytes: [UInt8]
  /// The prefix length in bits.
  private let length: Int

  /// Parses CIDR notation or a single address.
  /// - Returns: `nil` if the text is malformed or the address has bits set beyond the prefix.
  public init?(_ text: String) {
    let parts = text.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
    guard parts.count <= 2, let address = try? SocketAddress(host: String(Substring(parts[0])), port: 0) else {
      return nil
    }
    self.address = address
    bytes = address.bytes
    let bits = bytes.count * 8
    let prefix = parts.count == 2 ? String(Substring(parts[1])) : String(bits)
    let isDigits = prefix.utf8.allSatisfy { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
    guard isDigits, prefix.utf8.count <= 3, let length = Int(prefix), length <= bits else { return nil }
    self.length = length
    guard Self.masked(bytes, length) == bytes else { return nil }
  }

  /// Returns whether the block contains an address, ignoring its port. An IPv4-mapped address counts as IPv4, and
  /// so does an IPv4-mapped block.
  public func contains(_ other: SocketAddress) -> Bool {
    let isMapped = address.unmapped != address
    let other = (isMapped ? other.mapped(for: address) : other.unmapped).bytes
    return other.count == bytes.count && Self.masked(other, length) == bytes
  }

  public var description: String { length == bytes.count * 8 ? address.host : "\(address.host)/\(length)" }

  /// Clears all bits after the first `length`.
  private static func masked(_ bytes: [UInt8], _ length: Int) -> [UInt8] {
    bytes.enumerated().map { index, byte in
      let kept = min(max(length - index * 8, 0), 8)
      return byte & ~UInt8(truncatingIfNeeded: 0xFF >> kept)
    }
  }
}
