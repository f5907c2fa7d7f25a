import ExactText
import Gossip
import Supervisor

/// The replicated state of a dashboard login, whose token stands for a key until it expires or is removed.
///
/// The record is named after a hash of the token. Its body is the masked hash (32 bytes), the expiry in milliseconds
/// (8, big-endian) and the holder.
struct Login: Sendable {
  static let kind = RecordKind.login
  static let lifetimeSeconds: Int64 = 7 * 24 * 3600
  /// A logout is kept for a day after the expiry, by when the token has expired on every node despite clock skew.
  static let rule = RecordRule(droppedAt: { Login(body: $0.body).map { UInt64(clamping: $0.expiry) + 86_400_000 } })
  private static let prefix = "hero-login-"

  /// The key's hash, masked by the token: a configured key may be weak, so the record must not help to guess it.
  private let maskedHash: [UInt8]
  private let expiry: Int64
  /// The name of the key, by which logins are counted.
  let holder: [UInt8]

  init(token: String, key: String, holder: String, at now: Timestamp) {
    maskedHash = Self.mask(CreatedKey.hash(of: key), with: token)
    expiry = now.milliseconds + Self.lifetimeSeconds * 1000
    self.holder = Array(holder.utf8)
  }

  init?(body: [UInt8]) {
    guard body.count >= 40 else { return nil }
    maskedHash = Array(body[..<32])
    expiry = body[32..<40].reduce(0) { $0 << 8 | Int64($1) }
    holder = Array(body[40...])
  }

  var body: [UInt8] { maskedHash + withUnsafeBytes(of: expiry.bigEndian) { [UInt8]($0) } + holder }

  /// Returns the hash of the key that the token stands for; `nil` once the login has expired.
  func keyHash(token: String, at now: Timestamp) -> [UInt8]? {
    now.milliseconds < expiry ? Self.mask(maskedHash, with: token) : nil
  }

  static func token(cookie: String, proof: String) -> String {
    prefix + CreatedKey.hash(of: "\(cookie) \(proof)").hexadecimal
  }

  static func isToken(_ secret: String) -> Bool { secret.utf8.starts(with: prefix.utf8) }

  static func recordName(of token: String) -> String { CreatedKey.hash(of: "name \(token)").hexadecimal }

  private static func mask(_ hash: [UInt8], with token: String) -> [UInt8] {
    zip(hash, CreatedKey.hash(of: "mask \(token)")).map { $0 ^ $1 }
  }
}
