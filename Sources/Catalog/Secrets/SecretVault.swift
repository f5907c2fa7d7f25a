import Gossip
import JobModel
import Synchronization

/// The cluster's secrets and stored webhooks, fed by replicated records, and this node's keys for them. It keeps no
/// value in plain text.
package final class SecretVault: SecretSource {
  /// Generates and stores a node's first key, and returns its keys.
  package typealias MakeKey = @Sendable () async throws -> [[UInt8]]

  package struct Entry {
    package let secret: StoredSecret
    package let updatedAt: Timestamp
  }

  private let node: NodeName
  private let makeKey: MakeKey?
  private let entries = RecordCache<Entry>(.secret) { record in
    guard let secret = StoredSecret(body: record.body), secret.recordName == record.name.rawValue else { return nil }
    return Entry(secret: secret, updatedAt: Timestamp(milliseconds: Int64(clamping: record.version)))
  }
  private let webhookRecords = RecordCache<Record>(.webhook) { $0 }
  private let changes = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
  private let keyList: Mutex<[[UInt8]]>
  private var keys: [[UInt8]] { keyList.withLock { $0 } }

  /// - Parameter makeKey: `nil` for a node that has to share its keys with others.
  package init(node: NodeName, keys: [[UInt8]] = [], makeKey: MakeKey? = nil) {
    self.node = node
    self.makeKey = makeKey
    keyList = Mutex(keys)
  }

  /// Replaces the keys. The first encrypts, and all decrypt.
  package func use(_ keys: [[UInt8]]) {
    keyList.withLock { $0 = keys }
    changes.continuation.yield()
  }

  /// Yields when `webhooks` may have changed. It has one consumer.
  package var webhookChanges: AsyncStream<Void> { changes.stream }

  /// The stored webhooks, sorted by name. The revision differs after each change.
  package var webhooks: [(hook: StoredWebhook, revision: Int)] {
    webhookRecords.all.values.sorted { $0.name < $1.name }.compactMap { record in
      StoredWebhook(record, keys: keys).map { (hook: $0, revision: record.hashValue) }
    }
  }

  /// The names of the stored webhooks whose records cannot be read, sorted.
  package var unreadableWebhooks: [String] {
    webhookRecords.all.values.filter { StoredWebhook($0, keys: []) == nil }.map(\.name.rawValue).sorted()
  }

  /// Applies the record of a secret or webhook. Ignores records of other kinds.
  package func learn(_ record: Record) {
    entries.learn(record)
    if webhookRecords.learn(record) { changes.continuation.yield() }
  }

  /// Returns the secrets of one runner or of all, sorted by runner and name.
  package func list(of runner: RunnerName? = nil) -> [Entry] {
    entries.all.values.filter { runner == nil || $0.secret.runner == runner }
      .sorted { ($0.secret.runner, $0.secret.name) < ($1.secret.runner, $1.secret.name) }
  }

  /// Differs after each change of a secret; `nil` if it does not exist.
  func version(of name: String, runner: RunnerName) -> Int64? {
    entries[StoredSecret.recordName(runner, name)]?.updatedAt.milliseconds
  }

  package func canRead(_ entry: Entry) -> Bool { entry.secret.value(keys: keys) != nil }

  /// The number of secrets that none of this node's keys decrypts.
  package var unreadableCount: Int { list().count { !canRead($0) } }

  package func value(of name: String, runner: RunnerName) throws(SecretUnavailable) -> String {
    guard let entry = entries[StoredSecret.recordName(runner, name)] else {
      throw SecretUnavailable("runner \"\(runner)\" has no secret \"\(name)\"; add it with `secret set`")
    }
    guard let value = entry.secret.value(keys: keys) else {
      throw SecretUnavailable(
        "node \(node) lacks the key that decrypts the secret \"\(name)\"; add it to secrets.keys", fault: .machine)
    }
    return value
  }

  /// Encrypts a new value.
  func seal(_ value: String, named name: String, of runner: RunnerName) async throws(SecretUnavailable) -> StoredSecret
  {
    guard let secret = StoredSecret(value, named: name, of: runner, keys: try await sealingKeys()) else { throw noKey }
    return secret
  }

  /// Returns the keys for a new value, and generates the first if necessary.
  func sealingKeys() async throws(SecretUnavailable) -> [[UInt8]] {
    try checkSealing()
    if keys.isEmpty, let makeKey {
      do { use(try await makeKey()) } catch { throw SecretUnavailable("Cannot create a key for secrets: \(error)") }
    }
    return keys
  }

  /// A node that can read none of the stored values has lost its key or has another than its peers. It must neither
  /// generate a key nor use its own, or no node could read all of them.
  func checkSealing() throws(SecretUnavailable) {
    let (stored, hooks) = (entries.all.values, webhooks)
    let hasKey = stored.contains(where: canRead) || hooks.contains { $0.hook.url != nil }
    guard hasKey || (stored.isEmpty && hooks.isEmpty) else {
      let values = stored.isEmpty ? "webhooks" : "secrets"
      throw SecretUnavailable(
        "Node \(node) lacks the key of the stored \(values); add it to secrets.keys or, if it is lost, delete them")
    }
    if keys.isEmpty, makeKey == nil { throw noKey }
  }

  private var noKey: SecretUnavailable {
    SecretUnavailable(
      "Node \(node) has no key for secrets; generate one with `cluster keygen`, and set secrets.keys on every node")
  }
}
