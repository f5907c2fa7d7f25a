import Gossip
import JobModel
import Synchronization

/// The cluster's secrets, fed by replicated records, and this node's keys for them. It keeps no value in plain text.
package final class SecretVault: SecretSource {
  /// Generates and stores a node's first key, and returns its keys.
  package typealias MakeKey = @Sendable () async throws -> [[UInt8]]

  package struct Entry {
    package let secret: StoredSecret
    package let updatedAt: Timestamp
  }

  private let node: NodeName
  private let makeKey: MakeKey?
  /// By the name of the record.
  private let entries = Mutex<[String: Entry]>([:])
  private let keyList: Mutex<[[UInt8]]>
  private var keys: [[UInt8]] { keyList.withLock { $0 } }

  /// - Parameter makeKey: `nil` for a node that has to share its keys with others.
  package init(node: NodeName, keys: [[UInt8]] = [], makeKey: MakeKey? = nil) {
    self.node = node
    self.makeKey = makeKey
    keyList = Mutex(keys)
  }

  /// Replaces the keys. The first encrypts, and all decrypt.
  package func use(_ keys: [[UInt8]]) { keyList.withLock { $0 = keys } }

  /// Applies a secret's record. Ignores records of other kinds.
  package func learn(_ record: Record) {
    guard record.kind == .secret else { return }
    var entry: Entry?
    if !record.isRemoved, let secret = StoredSecret(body: record.body), secret.recordName == record.name.rawValue {
      entry = Entry(secret: secret, updatedAt: Timestamp(milliseconds: Int64(clamping: record.version)))
    }
    entries.withLock { [entry] in $0[record.name.rawValue] = entry }
  }

  /// Returns the secrets of one runner or of all, sorted by runner and name.
  package func list(of runner: RunnerName? = nil) -> [Entry] {
    entries.withLock { Array($0.values) }.filter { runner == nil || $0.secret.runner == runner }
      .sorted { ($0.secret.runner, $0.secret.name) < ($1.secret.runner, $1.secret.name) }
  }

  package func canRead(_ entry: Entry) -> Bool { entry.secret.value(keys: keys) != nil }

  /// The number of secrets that none of this node's keys decrypts.
  package var unreadableCount: Int { list().count { !canRead($0) } }

  package func value(of name: String, runner: RunnerName) throws(SecretUnavailable) -> String {
    guard let entry = entries.withLock({ $0[StoredSecret.recordName(runner, name)] }) else {
      throw SecretUnavailable("runner \"\(runner)\" has no secret \"\(name)\"; add it with `secret set`")
    }
    guard let value = entry.secret.value(keys: keys) else {
      throw SecretUnavailable(
        "node \(node) lacks the key that decrypts the secret \"\(name)\"; add it to secrets.keys", fault: .machine)
    }
    return value
  }

  /// Encrypts a new value.
  ///
  /// A node that can read none of the stored secrets has lost its key or has another than its peers. It must neither
  /// generate a key nor use its own, or no node could read all secrets.
  func seal(_ value: String, named name: String, of runner: RunnerName) async throws(SecretUnavailable) -> StoredSecret
  {
    let stored = entries.withLock { $0.values }
    guard stored.isEmpty || stored.contains(where: canRead) else {
      throw SecretUnavailable(
        "Node \(node) lacks the key of the stored secrets; add it to secrets.keys or, if it is lost, delete them")
    }
    if keys.isEmpty, let makeKey {
      do { use(try await makeKey()) } catch { throw SecretUnavailable("Cannot create a key for secrets: \(error)") }
    }
    guard let secret = StoredSecret(value, named: name, of: runner, keys: keys) else {
      throw SecretUnavailable(
        "Node \(node) has no key for secrets; generate one with `cluster keygen`, and set secrets.keys on every node")
    }
    return secret
  }
}
