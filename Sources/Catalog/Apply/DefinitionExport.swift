import Cluster
import EventLoop
import ExactText
import Gossip
import JSONRPC
import JobModel

/// The stored definitions of one owner, as entries for `config.apply`.
///
/// It is whole or it fails, because applying a part with `prune` would delete the rest.
package struct DefinitionExport: Sendable {
  /// By `DefinitionKind.list`. A webhook has its `server` instead of its URL, and `true` for a signing secret.
  package private(set) var definitions = JSONObject()
  /// What the entries do not record.
  package private(set) var warnings: [String] = []
  private var owners: Set<ApplyRequest.Owner> = []
  private let owner: ApplyRequest.Owner?

  /// The names under which the definitions that the key may read were applied.
  package var ownerNames: [String] { owners.sorted().map(\.rawValue) }

  /// - Parameter params: has the owner in `name`; without it, the definitions that no file owns are selected.
  package init(_ params: Params, _ writers: CatalogWriters, _ access: any CatalogAccess) async throws {
    owner = try params.optionalName("name")
    try await writers.schedules.host.requireReady()
    var all: [any Definition] = []
    for kind in DefinitionKind.all { all += try await add(kind, kind.writer(writers), writers, access) }
    if let owner, !owners.contains(owner) {
      let others = owners.isEmpty ? "" : "; the names in use are \(ownerNames.prefix(20).joined(separator: ", "))"
      throw JSONRPCError(
        code: ErrorCode.notFound, message: "Nothing was applied under the name \"\(owner)\"\(others)",
        data: ["name": .string(owner.rawValue)])
    }
    let defaults = all.lazy.compactMap { $0 as? RunnerDefaults }.first ?? RunnerDefaults()
    warnings = all.compactMap { Self.warning(about: $0, defaults) }
    let ofApplications = owner == nil ? all.filter { ($0 as? Schedule)?.callsTask == true }.map(\.key) : []
    if !ofApplications.isEmpty {
      warnings.append(
        "an application has created the \(DefinitionKind.schedule.naming(ofApplications)); remove such entries from the "
          + "file, or it takes them from the application on a new cluster")
    }
    warnings += await Self.warnings(aboutRunnersOf: all, writers.schedules.host)
    warnings += await Self.refusals(among: all.compactMap { $0 as? Schedule }, writers.schedules.host)
  }

  /// Includes the runners that the definitions only use.
  private static func warnings(aboutRunnersOf values: [any Definition], _ host: any CatalogHost) async -> [String] {
    var found: [String] = []
    for name in Set(values.flatMap { $0.runners }).sorted() {
      // The hold after a restore pauses every runner.
      let isPaused = host.catalog[name].isPaused && !host.catalog.isHeld
      guard let state = await host.isStopped(runner: name) ? "stopped" : isPaused ? "paused" : nil else { continue }
      found.append("runner \(name) is \(state), but would run jobs on a new cluster")
    }
    return found
  }

  /// `schedule.create` only warns about a job that cannot run.
  private static func refusals(among schedules: [Schedule], _ host: any CatalogHost) async -> [String] {
    var (found, pacer): ([String], Pacer) = ([], Pacer(on: host.loop))
    for schedule in schedules where schedule.template == nil {
      await pacer.pace()
      guard let queue = host.queue(of: schedule.runner) else { continue }
      let runner = RunnerDefinition(runner: schedule.runner, queue: queue, overrides: host.catalog[schedule.runner])
      do throws(JSONRPCError) {
        _ = try await DefinitionKind.schedule.doubts(about: schedule.job, of: schedule.key, on: runner, host)
      } catch {
        found.append("apply will refuse this file: \(error.message)")
      }
    }
    return found
  }

  private mutating func add<Writer: DefinitionWriter>(
    _ kind: DefinitionKind, _ writer: Writer, _ writers: CatalogWriters, _ access: any CatalogAccess
  ) async throws -> [any Definition] {
    let (stored, configured) = (await writer.stored(), Set(try await writer.configured()))
    var (values, entries): ([any Definition], [JSON]) = ([], [])
    var (pacer, mistakes) = (Pacer(on: writers.schedules.host.loop), JobMistakes(writers.schedules.host))
    for value in stored where !configured.contains(value.key) {
      await pacer.pace()
      let (applied, isVisible) = (await kind.owner(of: value.key, writers), value.runners.allSatisfy(access.allows))
      if let applied, isVisible { owners.insert(applied) }
      guard applied == owner else { continue }
      // The runner `default` of the configuration, as long as nothing overrides it.
      if applied == nil, try await writer.remainder(of: value)?.definition == value.definition { continue }
      guard isVisible else {
        throw JSONRPCError.unauthorized("the export would include runners that this key may not read")
      }
      values.append(value)
      let entry = try Self.entry(of: value, kind, access)
      entries.append(value is Schedule || value is Template ? await mistakes.stating(entry) : entry)
    }
    try await requireReadable(kind, besides: Set(stored.map(\.key)), writers)
    guard entries.count <= ApplyRequest.maximumEntries else {
      throw JSONRPCError.wrongState(
        "There are more \(kind.list) than the \(ApplyRequest.maximumEntries) that one file may have", data: [:])
    }
    if let first = entries.first { definitions[kind.list] = kind.isSingle ? first : .array(entries) }
    return values
  }

  private func requireReadable(_ kind: DefinitionKind, besides known: Set<ExactText>, _ writers: CatalogWriters)
    async throws
  {
    for record in await writers.records.keeper?.records ?? [] where record.kind == kind.record && !record.isRemoved {
      guard !known.contains(record.name), await kind.owner(of: record.name, writers) == owner else { continue }
      throw JSONRPCError.wrongState("This node cannot read a stored \(kind.noun); `cluster status` names it", data: [:])
    }
  }

  private static func entry(of value: any Definition, _ kind: DefinitionKind, _ access: any CatalogAccess) throws
    -> JSON
  {
    let name: JSONObject = kind.isSingle ? [:] : ["name": .string(value.key.rawValue)]
    if let service = value as? Service {
      var entry = JSONObject(members: name.members + service.members.members)
      if !service.current.program.job.rules.errexit { entry["strict"] = false }
      return .object(entry)
    }
    guard let hook = value as? StoredWebhook else {
      var entry = JSONObject(members: name.members + (value.definition.objectValue?.members ?? []))
      if let code = (value as? RunnerDefinition)?.release.code, !code.rules.errexit,
        var fields = entry["code"]?.objectValue,
        code.hasCommands
      {
        fields["strict"] = false
        entry["code"] = .object(fields)
      }
      return .object(entry)
    }
    guard access.isAdmin else {
      throw JSONRPCError.unauthorized("the export includes webhooks, so it needs an admin key")
    }
    guard hook.url != nil else {
      throw JSONRPCError.wrongState(
        "This node cannot decrypt the webhook \"\(hook.name)\"", data: ["setting": "secrets.keys"])
    }
    return .object(hook.exported)
  }

  private static func warning(about value: any Definition, _ defaults: RunnerDefaults) -> String? {
    let name = value.key.rawValue
    if (value as? Schedule)?.isPaused == true { return "schedule \(name) is paused, but would fire on a new cluster" }
    if (value as? Service)?.isStopped == true { return "service \(name) is stopped, but would start on a new cluster" }
    if (value as? RunnerDefinition)?.release.code?.files != nil {
      return "runner \(name) names its code by an id that only this cluster knows; for another, replace id with from"
    }
    guard let overrides = (value as? RunnerDefinition)?.overrides,
      overrides.inheriting(defaults).members.count > overrides.members.count
    else { return nil }
    return "runner \(name) is older than runner_defaults, but would get them on a new cluster"
  }
}
