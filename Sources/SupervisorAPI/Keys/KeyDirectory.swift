import Cluster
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
    /// All of its runners or templates are gone.
    case orphaned(KeyName)
  }

  private struct Entry {
    let name: KeyName
    let key: CreatedKey
    let isRevoked: Bool
    /// The key with the rights that it still has.
    var current: CreatedKey
  }

  private struct Keys {
    var byHash: [[UInt8]: Entry] = [:]
    /// The current hash for each name, used to remove the old entry when the name gets a new key.
    var hashes: [ExactText: [UInt8]] = [:]
    var hasRecords = false
    var tenures: [Record.Subject: Tenure] = [:]
    /// The hashes of the keys that name the subject of a tenure.
    var holders: [Record.Subject: Set<[UInt8]>] = [:]

    mutating func remove(_ name: ExactText) {
      guard let hash = hashes.removeValue(forKey: name), let entry = byHash.removeValue(forKey: hash) else { return }
      for subject in entry.key.limits {
        holders[subject]?.remove(hash)
        if holders[subject]?.isEmpty == true { holders[subject] = nil }
      }
    }

    mutating func set(_ tenure: Tenure?, of subject: Record.Subject) {
      tenures[subject] = tenure
      for hash in holders[subject] ?? [] {
        guard let current = byHash[hash]?.key.narrowed(by: tenures) else { continue }
        byHash[hash]?.current = current
      }
    }
  }

  // Any task may look up a key, hence the lock. Lookups normally run on the event loop, so it is rarely contended.
  private let keys = Mutex(Keys())
  private let logins = RecordCache<Login>(Login.kind) { Login(body: $0.body) }

  private let confinement: AutomaticConfinement?
  private let submitters = Atomic(false)

  /// Creates an empty directory, which `learn` fills.
  public init() { confinement = nil }

  /// - Parameter confinement: starts with `hasEverHadSubmitters`.
  package init(confinement: AutomaticConfinement?) { self.confinement = confinement }

  /// Whether a key that is not an admin's could ever submit jobs, at any node.
  package var hasEverHadSubmitters: Bool { submitters.load(ordering: .relaxed) }

  /// Notes such a key, be it configured or created.
  package func noteSubmitter() {
    submitters.store(true, ordering: .relaxed)
    confinement?.start()
  }

  /// Stores `hasEverHadSubmitters`. Other nodes run the jobs of a key that only this one has in its configuration, and a
  /// key's schedules outlast its record.
  package func publishSubmitters(in keeper: RecordKeeper) async throws(RecordsUnwritable) {
    guard hasEverHadSubmitters else { return }
    _ = try await keeper.change(Record.Subject(kind: .submitters, name: "cluster")) { (known, _) throws(Never) in
      known?.isRemoved == false ? nil : .set(body: [])
    }
  }

  /// Adds or updates the key, login or tenure in a record. Ignores records of other kinds.
  public func learn(_ record: Record) {
    logins.learn(record)
    if Self.isTenure(record) { keys.withLock { $0.set(Tenure(record), of: record.subject) } }
    if record.kind == .submitters { noteSubmitter() }
    guard record.kind == CreatedKey.kind else { return }
    let key = CreatedKey(body: record.body)
    if key?.isSubmitter == true { noteSubmitter() }
    keys.withLock { keys in
      keys.hasRecords = true
      keys.remove(record.name)
      guard let name = try? KeyName(record.name.rawValue), let key else { return }
      let current = key.narrowed(by: keys.tenures)
      keys.byHash[key.hash] = Entry(name: name, key: key, isRevoked: record.isRemoved, current: current)
      keys.hashes[record.name] = key.hash
      for subject in key.limits { keys.holders[subject, default: []].insert(key.hash) }
    }
  }

  private static func isTenure(_ record: Record) -> Bool {
    record.kind == .templateTenure || record.kind == .runnerTenure
  }

  /// Whether this version understands the record of a key.
  package static func canRead(_ record: Record) -> Bool { CreatedKey(body: record.body) != nil }

  /// Returns a key with the rights that it still has.
  func narrowed(_ key: CreatedKey) -> CreatedKey { keys.withLock { key.narrowed(by: $0.tenures) } }

  /// Removes the key of a purged record. `hasEverHadKeys` stays true.
  public func forget(_ record: Record) {
    logins.forget(record)
    if Self.isTenure(record) { keys.withLock { $0.set(nil, of: record.subject) } }
    if record.kind == CreatedKey.kind { keys.withLock { $0.remove(record.name) } }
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
    logins[Login.recordName(of: token)]?.keyHash(token: token, at: now)
  }

  func find(hash: [UInt8], at now: Timestamp = .now) -> Finding? {
    guard let entry = keys.withLock({ $0.byHash[hash] }) else { return nil }
    if entry.isRevoked { return .revoked(entry.name) }
    if entry.key.hasExpired(at: now) { return .expired(entry.name) }
    return entry.current.isOrphaned ? .orphaned(entry.name) : .valid(entry.name, entry.current)
  }

  /// How many keys are in which state.
  var counts: (valid: Int, expired: Int, revoked: Int) {
    let now = Timestamp.now
    return keys.withLock { keys in
      let working = keys.byHash.values.filter { !$0.isRevoked && !$0.current.isOrphaned }
      let expired = working.count { $0.key.hasExpired(at: now) }
      return (working.count - expired, expired, keys.byHash.count - working.count)
    }
  }
}

extension KeyDirectory: LimitedKeys {
  package func limitedKeys(naming subject: Record.Subject) -> [LimitedKey] {
    let entries: [Entry] = keys.withLock { keys in (keys.holders[subject] ?? []).compactMap { keys.byHash[$0] } }
    let now = Timestamp.now
    return entries.filter { !$0.isRevoked && !$0.key.hasExpired(at: now) }.map {
      LimitedKey(name: $0.name.rawValue, createdAt: $0.key.createdAt, forgottenAt: $0.key.forgottenAt)
    }
  }

  package func tenure(of subject: Record.Subject) -> Tenure { keys.withLock { $0.tenures[subject] } ?? Tenure(nil) }
}
