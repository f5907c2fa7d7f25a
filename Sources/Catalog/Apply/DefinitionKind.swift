import ExactText
import Gossip
import JSONRPC
import JobModel

/// A kind of definition that `apply` manages.
package struct DefinitionKind: Sendable {
  package let noun: String
  /// The fields of an entry, besides `name`.
  package let fields: [String]
  /// The record that holds a definition; `nil` if that is not one record.
  var record: RecordKind?
  /// The record that holds the name under which a definition was applied.
  package let ownerRecord: RecordKind
  /// A key needs all of these scopes to change it.
  package let scopes: [String]
  /// Whether an entry needs the scope even if it changes nothing, because that reveals the definition.
  package var isConfidential = true
  /// Whether every client knows the kind. Any other is pruned only if the request has its list, which may be empty.
  package var isKnownToAllClients = false
  /// Whether the cluster has only one, which is written as an object without a name instead of a list.
  package var isSingle = false
  /// Whether a job that exceeds its runner's resources only causes a warning, as in the kind's own methods.
  var toleratesLargeJobs = false
  /// Whether a deployment writes it only once the services work.
  var followsServices = false
  /// How many may exist in the cluster.
  var limit = Int.max
  var batchSize = 500
  /// Parses an entry, at a time in seconds since 1970. It needs no cluster.
  let parse: @Sendable (Params, _ now: Int64) throws -> any Definition
  let writer: @Sendable (CatalogWriters) -> any DefinitionWriter

  /// A kind follows those that it refers to. They are written in this order, and deleted in reverse.
  package static let all = [runnerDefaults, runner, template, schedule, webhook, service]

  package static let runnerDefaults = DefinitionKind(
    noun: "runner_defaults", fields: RunnerDefaults.fields, ownerRecord: .runnerDefaultsOwner, scopes: ["admin"],
    isConfidential: false, isSingle: true,
    parse: { entry, _ in try RunnerDefaults().changed(by: entry) }, writer: { $0.runnerDefaults })
  /// Each registration is a call to the runner's owner. Those of a batch run concurrently.
  package static let runner = DefinitionKind(
    noun: "runner", fields: ["queue", "node"] + RunnerOverrides.fields + Release.fields,
    ownerRecord: .runnerOwner, scopes: ["register"],
    isConfidential: false, isKnownToAllClients: true, batchSize: 100,
    parse: { entry, _ in try RunnerDefinition(entry) }, writer: { $0.runners })
  package static let template = DefinitionKind(
    noun: "template", fields: Template.fields, record: .template, ownerRecord: .templateOwner, scopes: ["user"],
    followsServices: true,
    limit: TemplateWriter.maximumTemplates, parse: { entry, _ in try Template.validated(entry) },
    writer: { $0.templates })
  package static let schedule = DefinitionKind(
    noun: "schedule", fields: ["job"] + Schedule.fields, record: .schedule, ownerRecord: .scheduleOwner,
    scopes: ["user"], isKnownToAllClients: true, toleratesLargeJobs: true, followsServices: true,
    limit: ScheduleWriter.maximumSchedules,
    parse: { try Schedule(entry: $0, at: $1) },
    writer: { $0.schedules })
  package static let webhook = DefinitionKind(
    noun: "webhook", fields: StoredWebhook.fields, record: .webhook, ownerRecord: .webhookOwner, scopes: ["admin"],
    limit: WebhookWriter.maximumWebhooks, parse: { entry, _ in try StoredWebhook(entry) }, writer: { $0.webhooks })
  package static let service = DefinitionKind(
    noun: "service", fields: Service.fields, record: .service, ownerRecord: .serviceOwner,
    scopes: ["register", "user"],
    limit: ServiceWriter.maximumServices, parse: { entry, _ in try Service(entry) },
    writer: { $0.services })

  /// Its key in a file and in `config.apply`.
  package var list: String { isSingle ? noun : noun + "s" }

  /// Names the first few of some definitions, as in "schedules a, b and 3 more".
  func naming(_ names: [ExactText]) -> String {
    let rest = names.count > 5 ? " and \(names.count - 5) more" : ""
    return "\(names.count == 1 ? noun : list) \(names.prefix(5).map(\.rawValue).joined(separator: ", "))\(rest)"
  }

  /// Returns what a node would store for an entry, with its defaults; `nil` if the entry is invalid.
  package func definition(of entry: JSONObject) -> JSON? {
    try? parse(Params(entry), Timestamp.now.milliseconds / 1000).definition
  }

  /// The name under which a definition was applied.
  func owner(of name: ExactText, _ writers: CatalogWriters) async -> ApplyRequest.Owner? {
    await writers.records.keeper?.record(ownerRecord, name.rawValue)?.text.map { ApplyRequest.Owner(trusted: $0) }
  }

  typealias OwnerChange = (name: ExactText, from: ApplyRequest.Owner?, to: ApplyRequest.Owner?)

  /// Throws if a definition has neither of its two owners.
  func setOwners(_ changes: [OwnerChange], _ writers: CatalogWriters) async throws(JSONRPCError) {
    let planned = Dictionary(changes.map { ($0.name, $0) }) { $1 }
    try await writers.records.change([ownerRecord], each: changes.map(\.name)) {
      (subject, known, _) throws(JSONRPCError) in
      let (present, change) = (known?.text.map { ApplyRequest.Owner(trusted: $0) }, planned[subject.name]!)
      if present == change.to { return nil }
      guard present == change.from else { throw conflict(subject.name, "was changed by another call") }
      return change.to.map { .set(body: Array($0.rawValue.utf8)) } ?? .remove(body: [])
    }
  }

  /// - Parameter reason: completes `The runner "NAME" …`.
  func conflict(_ name: ExactText, _ reason: String) -> JSONRPCError {
    .conflict("The \(noun) \"\(name.rawValue)\" \(reason)", data: [noun: .string(name.rawValue)])
  }

  /// A definition that cannot be read may be any runner's, so a key that is limited to some must not replace it.
  func requireAccess(to record: Record?, isReadable: Bool, _ access: any CatalogAccess) throws(JSONRPCError) {
    guard let record, !record.isRemoved, !isReadable, !access.allowsAllRunners else { return }
    throw conflict(record.name, "exists, but this node cannot read it")
  }
}

protocol Definition: Sendable {
  /// Its name.
  var key: ExactText { get }
  /// The runners to which a key needs access.
  var runners: [RunnerName] { get }
  /// Those that cannot be pruned while this remains.
  var neededRunners: [RunnerName] { get }
  /// What `apply` compares and shows.
  var definition: JSON { get }
  /// What a plan holds of it.
  var stored: JSON { get }
  init?(stored: JSON, named name: ExactText)
}

extension Definition {
  var neededRunners: [RunnerName] { runners }
}

/// What differs between the kinds. `ApplyPlan` adds ownership, the diff and pruning.
protocol DefinitionWriter: Sendable {
  associatedtype Value: Definition

  /// All that exist, sorted by name.
  func stored() async -> [Value]
  /// The names that a node's configuration defines.
  func configured() async throws -> [ExactText]
  /// Whether an application has created the definition of this name, which no file owns, or has lately deleted it.
  func isApplications(_ name: ExactText, present: Value?) async -> Bool
  /// Adds to a parsed entry what it gets from the definitions of earlier kinds.
  func completed(_ value: Value, over present: Value?, in plan: ApplyPlan) -> Value
  /// Checks what the key needs besides access to the runner.
  func authorize(_ value: Value, _ access: any CatalogAccess) throws
  /// Throws if the definition cannot be stored. Returns it as it would be.
  func check(_ value: Value, over present: Value?, in plan: inout ApplyPlan) async throws -> Value
  /// What the definitions of later kinds are checked against.
  func outcome(of value: Value, checked: Value) -> Value
  /// Throws if these new or changed definitions are too large together.
  func checkRoom(for values: [Value]) async throws
  /// Throws if the definition must stay. Returns the names of the secrets that would be deleted with it.
  func checkDeletion(of value: Value, in plan: ApplyPlan) async throws -> [String]
  /// What `delete` leaves of a definition that it only resets.
  func remainder(of value: Value) async throws -> Value?
  func apply(_ values: [Value], _ access: any CatalogAccess) async throws
  /// Also removes the records of their owner.
  func delete(_ values: [Value]) async throws
  /// Deletes definitions, or resets them as far as the key may.
  func prune(_ values: [Value], _ access: any CatalogAccess) async throws
  /// What else a deletion affects.
  func warning(onDeleting value: Value) -> String?
}

extension DefinitionWriter {
  func isApplications(_ name: ExactText, present: Value?) async -> Bool { false }
  func completed(_ value: Value, over present: Value?, in plan: ApplyPlan) -> Value { value }
  func outcome(of value: Value, checked: Value) -> Value { value }
  func checkRoom(for values: [Value]) async throws {}
  func checkDeletion(of value: Value, in plan: ApplyPlan) async throws -> [String] { [] }
  func remainder(of value: Value) async throws -> Value? { nil }
  func prune(_ values: [Value], _ access: any CatalogAccess) async throws { try await delete(values) }
  func warning(onDeleting value: Value) -> String? { nil }
}
