import ExactText
import Gossip
import JSONRPC
import Supervisor
import TLS

/// The replicated description of a join token. It holds the hash, never the secret.
///
/// The record's name is the token's id. Its body is the SHA-256 and two big-endian times in milliseconds.
package struct IssuedToken: Sendable {
  package static let kind = RecordKind.joinToken
  static let rule = RecordRule(droppedAt: { IssuedToken($0)?.droppedAt })

  enum State: String { case valid, expired, revoked }

  let hash: [UInt8]
  let createdAt: Timestamp
  package let expiresAt: Timestamp
  private var isRevoked = false

  /// Describes a token that is valid for `seconds` from now.
  package init(_ token: JoinToken, seconds: Int) {
    hash = CreatedKey.hash(of: token.secret)
    createdAt = .now
    expiresAt = Timestamp(milliseconds: createdAt.milliseconds + Int64(seconds) * 1000)
  }

  /// Returns `nil` for a record of another kind or format.
  package init?(_ record: Record) {
    guard record.kind == Self.kind, record.body.count == SHA256.digestBytes + 16 else { return nil }
    func time(_ bytes: ArraySlice<UInt8>) -> Timestamp {
      Timestamp(milliseconds: bytes.reduce(0) { $0 << 8 | Int64($1) })
    }
    hash = Array(record.body.prefix(SHA256.digestBytes))
    createdAt = time(record.body.suffix(16).prefix(8))
    expiresAt = time(record.body.suffix(8))
    isRevoked = record.isRemoved
  }

  var id: String { Self.id(hash: hash) }
  static func id(hash: [UInt8]) -> String { Array(hash.prefix(6)).hexadecimal }

  /// A record outlives its token by a week, so that a revocation also holds at a node whose clock is behind.
  var droppedAt: UInt64 { UInt64(clamping: expiresAt.milliseconds) + 7 * 86_400_000 }

  var state: State { isRevoked ? .revoked : expiresAt <= .now ? .expired : .valid }

  var body: [UInt8] {
    hash + [createdAt, expiresAt].flatMap { withUnsafeBytes(of: $0.milliseconds.bigEndian) { Array($0) } }
  }

  /// The token's first record, for a node that is not running yet.
  package func record(by node: NodeName) -> Record {
    Record(
      kind: Self.kind, name: ExactText(id), version: UInt64(clamping: createdAt.milliseconds), author: node.member,
      body: body)
  }

  var json: JSONObject {
    [
      "id": .string(id), "state": .string(state.rawValue), "created_at": .time(createdAt),
      "expires_at": .time(expiresAt),
    ]
  }
}
