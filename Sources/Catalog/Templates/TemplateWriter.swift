import Cluster
import ExactText
import Gossip
import JSONRPC
import JobModel

/// Makes all changes to templates. A key needs access to all runners of a template, before and after the change.
package struct TemplateWriter: Sendable {
  let host: any CatalogHost
  let records: RecordWriter
  let schedules: ScheduleWriter
  let tenures: TenureWriter

  static let maximumTemplates = 500
  /// Every node holds all templates in memory, and a new member receives them in one message.
  private static let maximumTotalBytes = 32 << 20

  private var directory: TemplateDirectory { host.catalog.templates }

  /// Reports a template that the key may not access as not found.
  package func template(_ name: TemplateName, _ access: any CatalogAccess) throws(JSONRPCError) -> Template {
    guard let found = directory[name], found.runners.allSatisfy(access.allows) else {
      throw .notFound("template", name.rawValue)
    }
    return found
  }

  /// Like `template`, for one that is about to run.
  package func runnable(_ name: TemplateName, _ access: any CatalogAccess) async throws(JSONRPCError) -> Template {
    _ = try template(name, access)
    guard let found = try await directory.runnable(name), found.runners.allSatisfy(access.allows) else {
      throw .notFound("template", name.rawValue)
    }
    return found
  }

  /// Creates or replaces a template. Repeating the call changes nothing.
  package func set(_ params: Params, _ access: any CatalogAccess) async throws -> (Template, warning: String?) {
    let wanted = try await Template.checked(params)
    try authorize(wanted, access)
    try Self.requireAccess(to: directory[wanted.name], access)
    let warning = try await doubt(about: wanted) { name in
      host.queue(of: name).map { RunnerDefinition(runner: name, queue: $0, overrides: host.catalog[name]) }
    }
    try wanted.refuseNewCodeParameters(over: directory[wanted.name], at: params.path)
    var mistakes = JobMistakes(host)
    for (path, job) in wanted.writtenJobs where JobMistakes.mayConcern(job) {
      try await mistakes.refuse(job, at: params.field(path), on: nil, replacing: directory[wanted.name]?.payloads ?? [])
    }
    try host.requireJoined()
    if wanted.usesBranches { try await records.require(.branches, of: host) }
    let stored = try await records.adopts(.newDefaults, of: host) ? wanted : wanted.withoutDefaults
    let body = stored.body
    try await store([wanted.key]) { (_, known, all) throws(JSONRPCError) in
      try schedules.requireIntact(wanted.name, becoming: wanted)
      guard known?.isRemoved == false || all.liveCount(of: .template) < Self.maximumTemplates else {
        throw .wrongState(
          "The limit of \(Self.maximumTemplates) templates is reached; delete unused ones",
          data: ["limit": .int(Int64(Self.maximumTemplates))])
      }
      try Self.requireRoom(for: [wanted.key: body.count], among: all.all(of: .template))
      return try Self.replacing(known, with: body, access)
    }
    return (stored, warning)
  }

  /// - Returns: the names of the keys that have lost their right to it.
  package func delete(_ name: TemplateName, _ access: any CatalogAccess) async throws(JSONRPCError) -> [String] {
    let keys = tenures.holders(of: [Tenure.subject(of: name)])
    try await remove([ExactText(name.rawValue)]) { (known) throws(JSONRPCError) in
      let isUnreadable = known?.isRemoved == false && directory[name] == nil
      if !(isUnreadable && access.allowsAllRunners) { _ = try template(name, access) }
      try schedules.requireIntact(name, becoming: nil)
    }
    return keys
  }

  /// Writes templates, and begins a tenure for each new one.
  private func store(
    _ names: [ExactText],
    _ decide: @escaping @Sendable (Record.Subject, Record?, RecordMap) throws(JSONRPCError) -> RecordKeeper.Change?
  ) async throws(JSONRPCError) {
    try await records.change([.templateTenure, .template], each: names) { (subject, known, all) throws(JSONRPCError) in
      subject.kind == .template ? try decide(subject, known, all) : tenures.storingTemplate(subject, among: all)
    }
  }

  /// Removes templates, and ends their tenures.
  private func remove(_ names: [ExactText], check: @escaping @Sendable (Record?) throws(JSONRPCError) -> Void)
    async throws(JSONRPCError)
  {
    try await records.change([.templateTenure, .template], each: names) { (subject, known, all) throws(JSONRPCError) in
      guard subject.kind == .template else { return tenures.deletingTemplate(subject, among: all) }
      try check(known)
      return known?.isRemoved == false ? .remove(body: []) : nil
    }
    try await records.remove([.templateOwner], each: names)
  }

  private static func replacing(_ known: Record?, with body: [UInt8], _ access: any CatalogAccess)
    throws(JSONRPCError) -> RecordKeeper.Change?
  {
    if known?.isRemoved == false, known?.body == body { return nil }
    let present = Template(known)
    try DefinitionKind.template.requireAccess(to: known, isReadable: present != nil, access)
    try requireAccess(to: present, access)
    return .set(body: body)
  }

  private static func requireAccess(to present: Template?, _ access: any CatalogAccess) throws(JSONRPCError) {
    guard let present, !present.runners.allSatisfy(access.allows) else { return }
    throw DefinitionKind.template.conflict(present.key, "exists for another runner")
  }

  /// Concurrent writes can exceed the limit slightly, so a change that adds nothing is always allowed.
  private static func requireRoom(for sizes: [ExactText: Int], among stored: [Record]) throws(JSONRPCError) {
    var (before, after) = (0, sizes.values.reduce(0, +))
    for record in stored where record.kind == .template && !record.isRemoved {
      before += record.body.count
      if sizes[record.name] == nil { after += record.body.count }
    }
    if after <= max(before, maximumTotalBytes) { return }
    throw .wrongState(
      "All templates would take \(after) bytes, but the limit is \(maximumTotalBytes); delete unused ones first",
      data: ["limit": .int(Int64(maximumTotalBytes))])
  }

  /// Throws if no node can run some step. Returns a warning if that depends on the executors of other nodes.
  private func doubt(about value: Template, _ find: (RunnerName) -> RunnerDefinition?) async throws -> String? {
    let jobs = value.samples
    var doubt: String?
    for name in value.runners {
      guard let runner = find(name) else { throw JSONRPCError.notFound("runner", name.rawValue) }
      for job in jobs where job.runner == name {
        doubt = try await DefinitionKind.template.doubts(about: job, of: value.key, on: runner, host).last ?? doubt
      }
    }
    return doubt
  }
}

extension TemplateWriter: DefinitionWriter {
  func stored() -> [Template] { directory.all }
  func configured() -> [ExactText] { [] }

  func authorize(_ value: Template, _ access: any CatalogAccess) throws(JSONRPCError) {
    for runner in value.runners { try access.require(runner) }
  }

  func check(_ value: Template, over present: Template?, in plan: inout ApplyPlan) async throws -> Template {
    let warning = try await doubt(about: value) { [plan] name in plan.outcome(.runner, ExactText(name.rawValue)) }
    if let warning { plan.warnings.append(warning) }
    // A template is stored as it was sent, and a file cannot spell all that the API can.
    if let present, present.definition.isSpelling(of: value.definition) { return present }
    if try await records.mayAdopt(.newDefaults, of: host) { return value }
    // This throws, with the members that lack it.
    if value.usesBranches { try await records.require(.branches, of: host) }
    let lacking = value.withoutDefaults
    return present.flatMap { $0.definition.isSpelling(of: lacking.definition) ? $0 : nil } ?? lacking
  }

  func checkRoom(for values: [Template]) async throws {
    guard !values.isEmpty, let keeper = records.keeper else { return }
    let stored = await keeper.records
    try Self.requireRoom(for: Dictionary(values.map { ($0.key, $0.body.count) }) { $1 }, among: stored)
  }

  func apply(_ wanted: [Template], _ access: any CatalogAccess) async throws {
    // Of the others, only the owner changes.
    let values = wanted.filter { directory[$0.name]?.definition.isSpelling(of: $0.definition) != true }
    if values.isEmpty { return }
    if values.contains(where: \.usesBranches) { try await records.require(.branches, of: host) }
    let adopts = try await records.adopts(.newDefaults, of: host)
    let bodies = Dictionary(values.map { ($0.key, (adopts ? $0 : $0.withoutDefaults).body) }) { $1 }
    let sizes = bodies.mapValues(\.count)
    try await store(values.map(\.key)) { (subject, known, all) throws(JSONRPCError) in
      // Other calls may have used the room since the plan was made.
      if subject.name == values[0].key { try Self.requireRoom(for: sizes, among: all.all(of: .template)) }
      return try Self.replacing(known, with: bodies[subject.name]!, access)
    }
  }

  func warning(onDeleting value: Template) -> String? {
    let keys = tenures.holders(of: [Tenure.subject(of: value.name)])
    return keys.isEmpty
      ? nil : "these keys lose their access to template \(value.name): \(keys.joined(separator: ", "))"
  }

  func delete(_ values: [Template]) async throws {
    try await remove(values.map(\.key)) { (_) throws(JSONRPCError) in }
  }
}
