import ExactText
import Gossip
import Supervisor
import TLS

/// The name that identifies a key in logs and commands.
public struct KeyName: Name {
  public let rawValue: String
  public init(trusted: String) { rawValue = trusted }
}

/// The replicated description of a key created at run time. It holds the hash, never the secret.
struct CreatedKey: Hashable, Sendable {
  /// The kind of its record.
  static let kind = RecordKind.key
  /// The space in a record for runner names, including one length byte each.
  static let maximumRunnerBytes = Record.maximumBodyBytes - fixedBytes

  /// The SHA-256 of the secret. A secret has 256 random bits, so no slow password hash is needed against guessing.
  let hash: [UInt8]
  let scopes: Set<Scope>
  /// The runners whose jobs the key may access; `nil` for all.
  var runners: [RunnerName]?
  var createdAt: Timestamp
  let expiresAt: Timestamp?
  /// The `caller_id` that the key's jobs must have, which subjects the key to that caller's limits; `nil` for any.
  var caller: CallerName?
  /// The templates of a trigger-only key, whose `scopes` and `runners` are empty; `nil` for any other key.
  var templates: [TemplateName]?

  /// The `Tenure.generation` of its templates, which is not part of its record.
  var generations: [TemplateName: Int64] = [:]

  var grant: Grant {
    Grant(
      runners: runners.map { Set($0) }, caller: caller, templates: templates.map { Set($0) }, generations: generations,
      isAdmin: scopes.contains(.admin), limitedSince: runners == nil ? nil : createdAt)
  }

  /// The subjects of the tenures of its runners and templates.
  var limits: [Record.Subject] {
    (runners ?? []).map { Tenure.subject(of: $0) } + (templates ?? []).map { Tenure.subject(of: $0) }
  }

  /// Whether it can run code of its own without being an admin's. A trigger-only key runs only what others have written.
  var isSubmitter: Bool { scopes.contains(.user) && !scopes.contains(.admin) }

  /// Whether it has lost all of its runners or templates.
  var isOrphaned: Bool { runners?.isEmpty == true && templates?.isEmpty != false }

  /// The key without the runners and templates whose names have passed to others.
  func narrowed(by tenures: [Record.Subject: Tenure]) -> CreatedKey {
    guard runners != nil else { return self }
    func holds(_ subject: Record.Subject) -> Bool {
      tenures[subject]?.admits(keyCreatedAt: createdAt.milliseconds) ?? true
    }
    var key = self
    key.runners?.removeAll { !holds(Tenure.subject(of: $0)) }
    key.templates?.removeAll { !holds(Tenure.subject(of: $0)) }
    for name in key.templates ?? [] { key.generations[name] = tenures[Tenure.subject(of: name)]?.generation }
    return key
  }

  /// When the key's record may be purged; `nil` if the key never expires. This also holds for a revoked key: by then
  /// the key has expired on every node despite clock skew, so the revocation is no longer needed.
  var forgottenAt: Timestamp? { expiresAt.map { Timestamp(milliseconds: $0.milliseconds + Self.keptAfterExpiry) } }
  /// Whether its record is kept at least as long as that of another key.
  func isKept(asLongAs other: CreatedKey) -> Bool {
    guard let end = forgottenAt else { return true }
    return other.forgottenAt.map { $0 <= end } ?? false
  }
  /// How long the record of an expired key is kept: one week, in milliseconds.
  private static let keptAfterExpiry: Int64 = 7 * 24 * 3_600_000

  /// The retention rule: a record, revoked or not, is kept until `forgottenAt`, or forever if the key never expires.
  static let rule = RecordRule(droppedAt: { record in
    CreatedKey(body: record.body)?.forgottenAt.map { UInt64(clamping: $0.milliseconds) }
  })

  static func hash(of secret: String) -> [UInt8] { SHA256.digest(Array(secret.utf8)) }
}

// The body of a key's record, with sizes in bytes:
//
//   format (1)  SHA-256 (32)  scopes (1)  created at (8)  expires at, or 0 (8)
//   count of runners (1)  runners, each: length (1), name
//
// A key with a caller has format 2, which older versions refuse, and the caller at its end: length (1), name.
// A trigger-only key has format 3, no scopes, templates in place of the runners, and a caller if bytes remain. Older
// versions refuse both that format and a key without scopes.
// Times are milliseconds since 1970, numbers are big-endian.

extension CreatedKey {
  private static let format: UInt8 = 1
  private static let formatWithCaller: UInt8 = 2
  private static let triggerFormat: UInt8 = 3
  private static let hashBytes = SHA256.digestBytes
  private static let fixedBytes = 1 + hashBytes + 1 + 8 + 8 + 1

  var body: [UInt8] {
    let format: UInt8 = templates != nil ? Self.triggerFormat : caller == nil ? Self.format : Self.formatWithCaller
    var bytes = [format] + hash
    bytes.append(scopes.reduce(0) { $0 | $1.bit })
    for time in [createdAt.milliseconds, expiresAt?.milliseconds ?? 0] {
      withUnsafeBytes(of: time.bigEndian) { bytes.append(contentsOf: $0) }
    }
    let names: [String] = templates?.map(\.rawValue) ?? runners?.map(\.rawValue) ?? []
    bytes.append(UInt8(names.count))
    for name in names { bytes += [UInt8(name.utf8.count)] + name.utf8 }
    if let caller { bytes += [UInt8(caller.rawValue.utf8.count)] + caller.rawValue.utf8 }
    return bytes
  }

  /// - Returns: `nil` if this version cannot decode the body. The record is still kept.
  init?(body: [UInt8]) {
    guard body.count >= Self.fixedBytes, (Self.format...Self.triggerFormat).contains(body[0]) else { return nil }
    let isTrigger = body[0] == Self.triggerFormat
    hash = Array(body[1...Self.hashBytes])
    let bits = body[1 + Self.hashBytes]
    scopes = Set(Scope.allCases.filter { bits & $0.bit != 0 })
    guard scopes.isEmpty == isTrigger, scopes.reduce(0, { $0 | $1.bit }) == bits else { return nil }
    func time(_ offset: Int) -> Int64 { body[offset..<offset + 8].reduce(0) { $0 << 8 | Int64($1) } }
    // The fixed part ends with the creation time (8 bytes), the expiry (8) and the count of runners (1).
    let (made, end) = (time(Self.fixedBytes - 17), time(Self.fixedBytes - 9))
    guard Self.validMilliseconds.contains(made), Self.validMilliseconds.contains(end) else { return nil }
    createdAt = Timestamp(milliseconds: made)
    expiresAt = end == 0 ? nil : Timestamp(milliseconds: end)
    var rest = body[Self.fixedBytes...]
    var names: [RunnerName] = []
    for _ in 0..<body[Self.fixedBytes - 1] {
      guard let name: RunnerName = Self.takeName(&rest) else { return nil }
      names.append(name)
    }
    if body[0] == Self.formatWithCaller || (isTrigger && !rest.isEmpty) {
      guard let name: CallerName = Self.takeName(&rest) else { return nil }
      caller = name
    }
    guard rest.isEmpty else { return nil }
    runners = isTrigger ? [] : names.isEmpty ? nil : names
    if isTrigger { templates = names.map { TemplateName(trusted: $0.rawValue) } }
  }

  private static func takeName<Taken: Name>(_ rest: inout ArraySlice<UInt8>) -> Taken? {
    guard let count = rest.popFirst().map(Int.init), rest.count >= count else { return nil }
    defer { rest = rest.dropFirst(count) }
    return String(validating: rest.prefix(count), as: UTF8.self).flatMap { try? Taken($0) }
  }

  /// From 1970 to the year 9999, in milliseconds.
  private static let validMilliseconds: ClosedRange<Int64> = 0...253_402_300_799_999
}

extension Scope {
  /// This scope's flag in the scopes byte of a key's record.
  fileprivate var bit: UInt8 {
    switch self {
    case .admin: 1
    case .user: 2
    case .register: 4
    case .read: 8
    case .worker: 16
    }
  }
}
