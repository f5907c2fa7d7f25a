import ExactText
import Gossip
import Supervisor
import Synchronization

/// A thread-safe index, by hash, of run-time keys and dashboard logins. It mirrors their records (`RecordKeeper`).
public final class KeyDirectory: Sendable {
  /// The state of a key that a client presented.
  enum Finding: Hashable, Sendable {
    case valid(KeyName, CreatedKey)
    case expired(KeyName)
    case revoked(KeyName)
  }

  private struct Entry {
    let name: KeyName
    let key: CreatedKey
    let isRevoked: Bool
  }

  private struct Keys {
    var byHash: [[UInt8]: Entry] = [:]
    /// The current hash for each name, used to remove the old entry when the name gets a new key.
    var hashes: [ExactText: [UInt8]] = [:]
    var hasRecords = false
    var logins: [ExactText: Login] = [:]
  }

  // Any task may look up a key, hence the lock. Lookups normally run on the event loop, so it is rarely contended.
  private let keys = Mutex(Keys())

  /// Creates an empty directory, which `learn` fills.
  public init() {}

  /// Adds or updates the key or login in a record. Ignores records of other kinds.
  public func learn(_ record: Record) {
    if record.kind == Login.kind {
      keys.withLock { $0.logins[record.name] = record.isRemoved ? nil : Login(body: record.body) }
    }
    guard record.kind == CreatedKey.kind else { return }
    keys.withLock { keys in
      keys.hasRecords = true
      if let old = keys.hashes.removeValue(forKey: record.name) { keys.byHash[old] = nil }
      guard let name = try? KeyName(record.name.rawValue), let key = CreatedKey(body: record.body) else { return }
      keys.byHash[key.hash] = Entry(name: name, key: key, isRevoked: record.isRemoved)
      keys.hashes[record.name] = key.hash
    }
  }

  /// Removes the key of a purged record. `hasEverHadKeys` stays true.
  public func forget(_ record: Record) {
    if record.kind == Login.kind { keys.withLock { $0.logins[record.name] = nil } }
    guard record.kind == CreatedKey.kind else { return }
    keys.withLock { keys in
      if let hash = keys.hashes.removeValue(forKey: record.name) { keys.byHash[hash] = nil }
    }
  }

  /// Whether a key was ever created, even if it has since been revoked. The first created key ends local access without
  /// a key (`Authenticator.openMethods`), and revoking it must not restore that access.
  var hasEverHadKeys: Bool { keys.withLock { $0.hasRecords } }

  /// Looks up a key by its hash, so that timing reveals nothing about the stored keys.
  func find(_ secret: String, at now: Timestamp = .now) -> Finding? {
    guard hasEverHadKeys else { return nil }
    return find(hash: CreatedKey.hash(of: secret), at: now)
  }

  /// Returns the hash of the key that a login token stands for; `nil` if the login is unknown or has ended.
  func keyHash(ofLogin token: String, at now: Timestamp = .now) -> [UInt8]? {
    let name = ExactText(Login.recordName(of: token))
    return keys.withLock { $0.logins[name] }?.keyHash(token: token, at: now)
  }

  func find(hash: [UInt8], at now: Timestamp = .now) -> Finding? {
    guard let entry = keys.withLock({ $0.byHash[hash] }) else { return nil }
    if entry.isRevoked { return .revoked(entry.name) }
    if entry.key.hasExpired(at: now) { return .expired(entry.name) }
    return .valid(entry.name, entry.key)
  }

  /// How many keys are in which state.
  var counts: (valid: Int, expired: Int, revoked: Int) {
    let now = Timestamp.now
    return keys.withLock { keys in
      let revoked = keys.byHash.values.count { $0.isRevoked }
      let expired = keys.byHash.values.count { !$0.isRevoked && $0.key.hasExpired(at: now) }
      return (keys.byHash.count - expired - revoked, expired, revoked)
    }
  }
}
