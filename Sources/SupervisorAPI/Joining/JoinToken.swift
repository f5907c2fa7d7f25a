import ExactText
import TLS

/// What a new node needs to find a cluster, to verify it and to be admitted.
///
/// As text it is `hero1-` and, in unpadded base64url, the fingerprint, the secret, the comma-separated addresses and a
/// checksum. The checksum tells a copying mistake from a rejection.
package struct JoinToken: Equatable, Sendable {
  package static let defaultSeconds = 86_400
  private static let prefix = "hero1-"
  private static let secretBytes = 32
  private static let checksumBytes = 4

  /// The API addresses of some members, as `HOST:PORT`.
  package let addresses: [String]
  /// The SHA-256 of the cluster's CA certificate.
  package let fingerprint: [UInt8]
  private let random: [UInt8]

  /// The part that `cluster.join` receives.
  package var secret: String { random.hexadecimal }
  /// Identifies the token in lists and logs.
  package var id: String { IssuedToken.id(hash: CreatedKey.hash(of: secret)) }

  /// Creates a token with a new secret.
  package init(addresses: [String], fingerprint: [UInt8]) {
    self.addresses = addresses
    self.fingerprint = fingerprint
    random = .random(count: Self.secretBytes)
  }

  /// Returns `nil` unless `text` is a complete, unchanged token.
  package init?(text: String) {
    guard text.hasPrefix(Self.prefix) else { return nil }
    let digits = String(text.dropFirst(Self.prefix.count).map { $0 == "-" ? "+" : $0 == "_" ? "/" : $0 })
    guard let bytes = Base64.decode(digits + String(repeating: "=", count: (4 - digits.utf8.count % 4) % 4)) else {
      return nil
    }
    let content = Array(bytes.dropLast(Self.checksumBytes))
    guard Self.sealed(content) == bytes else { return nil }
    fingerprint = Array(content.prefix(SHA256.digestBytes))
    random = Array(content.dropFirst(SHA256.digestBytes).prefix(Self.secretBytes))
    addresses = content.dropFirst(SHA256.digestBytes + Self.secretBytes).split(separator: UInt8(ascii: ","))
      .map { String(decoding: $0, as: UTF8.self) }
    if addresses.isEmpty { return nil }
  }

  /// The token as users pass it; a shell needs no quotes for it.
  package var text: String {
    let digits = Base64.encode(Self.sealed(fingerprint + random + addresses.joined(separator: ",").utf8))
    return Self.prefix + String(digits.prefix { $0 != "=" }.map { $0 == "+" ? "-" : $0 == "/" ? "_" : $0 })
  }

  private static func sealed(_ content: [UInt8]) -> [UInt8] { content + SHA256.digest(content).prefix(checksumBytes) }
}
