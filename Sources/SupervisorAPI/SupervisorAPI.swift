import CEmbeddedFiles
import Cluster
import Gossip
import JSONRPC
import Logging
import Supervisor

/// Implements the methods of `openrpc.json` on top of the domain. Each group of methods has its own file.
public struct SupervisorAPI: Sendable {
  let registry: RunnerRegistry
  let authenticator: Authenticator
  let maximumResponseBytes: Int
  /// Keeps the replicated records: keys, schedules and runner settings.
  let records: RecordKeeper?
  let audit: AuditTrail?
  let logger: Logger
  /// Implements `store.confirm_clock`: tells the store that the wall clock is correct after a jump, and returns the
  /// size of the jump in milliseconds.
  let confirmClock: @Sendable () async -> Int64
  /// Supplies the credentials for joining nodes; `nil` if this node admits none.
  package var joinSource: (any JoinSource)?
  /// The secrets of jobs; empty and without a key unless the node sets it.
  package var secrets: SecretVault
  package var webhookTester: (any WebhookTester)?
  package var storeMover: (any StoreMover)?
  package let waits: JobWaits
  let unrecordedStops = UnrecordedStops()
  package var writers: CatalogWriters {
    CatalogWriters(host: registry, records: RecordWriter(records), vault: secrets, keys: authenticator.created)
  }

  /// Creates the API of one node.
  /// - Parameters:
  ///   - records: where keys, schedules and settings of runners are changed at run time.
  ///   - audit: records changes and rejected keys.
  ///   - confirmClock: accepts the wall clock as correct and returns how far it had jumped, in milliseconds.
  public init(
    registry: RunnerRegistry, authenticator: Authenticator, records: RecordKeeper? = nil, maximumResponseBytes: Int,
    audit: AuditTrail? = nil, logger: Logger = Logger(label: "api"),
    confirmClock: @escaping @Sendable () async -> Int64 = { 0 }
  ) {
    self.confirmClock = confirmClock
    self.audit = audit
    self.logger = logger
    self.registry = registry
    self.records = records
    waits = JobWaits(registry)
    secrets = SecretVault(node: registry.node)
    self.authenticator = authenticator
    self.maximumResponseBytes = maximumResponseBytes
  }

  /// The OpenRPC document as it is served, built on first use. The parsed tree would take ten times the memory.
  static let serializedDocument = openRPCDocument.serialized()

  /// The `openrpc.json` embedded in the binary, parsed on each access.
  public static var openRPCDocument: JSON {
    let file = hero_openrpc_document()!.pointee
    do { return try JSON.parse(Array(UnsafeBufferPointer(start: file.bytes, count: file.count))) } catch {
      preconditionFailure("openrpc.json is not JSON: \(error)")
    }
  }

  /// The rules for the kinds of replicated record that the API uses, to pass to `RecordKeeper`.
  public static let recordRules = RecordRules(adding: [
    .key: CreatedKey.rule, .login: Login.rule, .joinToken: IssuedToken.rule, .nameReservation: NameReservation.rule,
    .keyCreator: Creator.rule, .tokenCreator: Creator.rule,
  ])

  /// All methods, by name.
  public var methods: [String: Method<APICall>] {
    let discover: [String: Method<APICall>] = [
      "rpc.discover": Method<APICall>(byName: ["secret"], tooBigHint: "GET /openrpc.json") {
        (_, _, bytes) in bytes += Self.serializedDocument
      }
    ]
    let groups = [
      runnerMethods, runnerSettingMethods, jobMethods, bulkMethods, scheduleMethods, templateRunMethods, eventMethods,
      feedMethods,
      queryMethods, overviewMethods, clusterMethods, maintenanceMethods, keyMethods, secretMethods, backupMethods,
      joinMethods, fileMethods, webhookMethods, serviceMethods, templateMethods,
      workMethods, applyMethods, releaseMethods, moveMethods, discover,
    ]
    // This traps if two methods have the same name.
    return Dictionary(
      uniqueKeysWithValues: groups.joined().map { name, method in
        var method = method
        method.name = name
        return (name, audit?.auditing(method, authenticator) ?? method)
      })
  }
}
