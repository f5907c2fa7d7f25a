import Cluster
import ExactText
import Gossip
import JSONRPC
import JobModel

/// Makes all changes to schedules.
package struct ScheduleWriter: Sendable {
  /// Where a definition comes from, which decides what happens to an existing schedule of its name.
  package enum Source: Sendable {
    /// The schedule must be new, or the same.
    case api
    /// Replaces it, if the key may. The plan has checked the limit.
    case apply(any CatalogAccess)
    /// Replaces it regardless of the limit, since nobody is there to see a refusal.
    case configuration
  }

  static let maximumSchedules = 2000
  private static let noteKinds: [RecordKind] = [.lastFiring, .scheduleOwner, .failureStreak] + ScheduleNotes.kinds

  /// Keeps a file that was exported before an application deleted its schedule from bringing that back.
  static let applicationTombstone = Array("application".utf8)

  let host: any CatalogHost
  let records: RecordWriter

  package init(host: any CatalogHost, records: RecordWriter) { (self.host, self.records) = (host, records) }

  /// Parses and checks the schedule that a call asks for.
  package func definition(
    _ name: ScheduleName, _ params: Params, _ access: any CatalogAccess, over present: Schedule?
  ) throws(JSONRPCError) -> Schedule {
    var schedule = try params.schedule(named: name, over: present, at: host.scheduleTime)
    if let scheduled = schedule.template {
      let template = host.catalog.templates[scheduled.name]
      schedule = try schedule.bound(to: template, access)
      _ = try template?.variables(for: Params(scheduled.params, path: params.field("params")))
    }
    if schedule.timing != present?.timing { try params.refuseMisleadingCron(of: schedule) }
    try access.require(schedule.job)
    guard schedule.runner == present?.runner || host.queue(of: schedule.runner) != nil else {
      throw .notFound("runner", schedule.runner.rawValue)
    }
    _ = try schedule.checkedBody()
    return schedule
  }

  /// Stores whole definitions. Repeating the call changes nothing.
  package func save(_ schedules: [Schedule], from source: Source) async throws {
    let (names, now) = (schedules.map(\.key), host.scheduleTime)
    let new = Set(schedules.filter { host.schedules[$0.name] == nil }.map(\.key))
    if case .api = source {
      for schedule in schedules where new.contains(schedule.key) { try await refuseMistakes(in: schedule, over: nil) }
    }
    // Repeating a stored schedule must not end the way back to the previous release.
    let needsDefaults = schedules.contains { schedule in
      if case .apply = source { return schedule.job.hasDefaults }
      return schedule.job.hasDefaults && host.schedules[schedule.name].map { schedule.repeats($0.schedule) } != true
    }
    let lacksDefaults = try await needsDefaults ? !records.adopts(.newDefaults, of: host) : false
    let wanted = Dictionary(zip(names, schedules.map { (lacksDefaults ? $0.withoutDefaults : $0).created(at: now) })) {
      $1
    }
    try await records.change([.schedule], each: names) { (subject, known, all) throws(JSONRPCError) in
      let (schedule, present) = (wanted[subject.name]!, Schedule(known))
      let isRepeat = present.map(schedule.repeats) == true
      switch source {
      case .api where isRepeat, .configuration where isRepeat: return nil
      case .api: try Self.admit(schedule.name, over: known, isNew: new.contains(subject.name), among: all)
      case .apply(let access):
        try DefinitionKind.schedule.requireAccess(to: known, isReadable: present != nil, access)
        for runner in present.map(host.schedules.bound)?.runners ?? [] { try access.require(runner) }
      case .configuration: break
      }
      return .set(body: try schedule.following(present).checkedBody())
    }
    switch source {
    // Version 0.1.0 leaves the note behind when it deletes a schedule.
    case .api: try await note(.api, of: Array(new))
    case .apply: try await note(.api, of: names)
    case .configuration: try await note(.config, of: names)
    }
  }

  /// A stored job may keep its mistakes while other fields change.
  private func refuseMistakes(in schedule: Schedule, over present: Schedule?) async throws(JSONRPCError) {
    var (job, mistakes) = (schedule.job, JobMistakes(host))
    if let old = present?.job, old.runner == job.runner, old.options?.retry == job.options?.retry {
      job = job.changingOptions { $0.retry = RetryPolicy() }
    }
    try await mistakes.refuse(job, at: "params.job", on: nil, replacing: present?.payloads ?? [])
  }

  private static func admit(_ name: ScheduleName, over known: Record?, isNew: Bool, among all: RecordMap)
    throws(JSONRPCError)
  {
    guard known?.isRemoved != false else {
      throw .conflict(
        "Schedule \"\(name)\" already exists with different settings; update or delete it",
        data: ["schedule": .string(name.rawValue)])
    }
    guard isNew else { throw .unavailable("the schedule is being deleted", retryAfterMilliseconds: 100) }
    guard all.liveCount(of: .schedule) < maximumSchedules else {
      throw .wrongState("The limit of \(maximumSchedules) schedules is reached", data: [:])
    }
  }

  /// Changes the fields that a call names.
  package func update(_ schedule: Schedule, _ params: Params, _ access: any CatalogAccess) async throws {
    let name = schedule.name
    let wanted = try definition(name, params, access, over: schedule)
    try await refuseMistakes(in: wanted, over: schedule)
    let needsDefaults = params.optional("job") != nil && wanted.job.hasDefaults
    let lacksDefaults = try await needsDefaults ? !records.adopts(.newDefaults, of: host) : false
    try await change(name) { present throws(JSONRPCError) in
      present = try definition(name, params, access, over: present)
      if lacksDefaults { present = present.withoutDefaults }
    }
    if host.schedules.notes(of: name).source == .removedFromConfig { try await note(.api, of: [schedule.key]) }
  }

  /// A schedule that has left the configuration becomes the caller's, so that no node reverts this.
  package func setPaused(_ isPaused: Bool, _ name: ScheduleName) async throws(JSONRPCError) {
    if host.schedules.notes(of: name).source == .removedFromConfig {
      try await note(.api, of: [ExactText(name.rawValue)])
    }
    try await store(isPaused: isPaused, name)
  }

  /// Pauses a schedule that no configuration lists any longer, or resumes one that a configuration lists after all.
  package func setListed(_ isListed: Bool, _ name: ScheduleName) async throws(JSONRPCError) {
    // The note comes last, because other nodes react to it.
    try await store(isPaused: !isListed, name)
    try await note(isListed ? .config : .removedFromConfig, of: [ExactText(name.rawValue)])
  }

  private func store(isPaused: Bool, _ name: ScheduleName) async throws(JSONRPCError) {
    if !isPaused {
      try await records.change(.lastFiring, name.rawValue) { (_, _) throws(JSONRPCError) in
        host.firing(forResuming: name).map { .set(body: $0.body) }
      }
    }
    try await change(name) { $0.isPaused = isPaused }
  }

  package func delete(_ schedules: [Schedule]) async throws(JSONRPCError) {
    // The owner goes later, so that an interruption leaves nothing that cannot be pruned.
    let ofTasks = Set(schedules.filter(\.callsTask).map(\.key))
    try await records.change([.schedule], each: schedules.map(\.key)) { (subject, known, all) throws(JSONRPCError) in
      guard known?.isRemoved == false else { return nil }
      let hasOwner = all[Record.Subject(kind: .scheduleOwner, name: subject.name)]?.isRemoved == false
      return .remove(body: ofTasks.contains(subject.name) && !hasOwner ? Self.applicationTombstone : [])
    }
    try await records.remove(Self.noteKinds, each: schedules.map(\.key))
  }

  /// - Returns: whether there was an unreadable schedule that the key may delete.
  package func deleteUnreadable(_ name: ScheduleName, _ access: any CatalogAccess) async throws(JSONRPCError) -> Bool {
    guard host.schedules[name] == nil else { return false }
    return try await records.removeUnreadable([RecordKind.schedule] + Self.noteKinds, name.rawValue, access)
  }

  /// Throws if a schedule could not fire once a template is replaced or, for `nil`, deleted.
  func requireIntact(_ name: TemplateName, becoming new: Template?) throws(JSONRPCError) {
    guard host.catalog.templates[name] != nil else { return }
    for schedule in stored() where schedule.template?.name == name { try schedule.requireIntact(with: new) }
  }

  /// Tells the runner's owner about triggered runs, so that the overlap policy applies to them.
  package func note(triggers: [Int64], of name: ScheduleName) async throws(JSONRPCError) {
    try await records.change(.scheduleTriggers, name.rawValue) { (_, _) throws(JSONRPCError) in
      .set(body: ScheduleNotes.body(triggers: triggers))
    }
  }

  package func note(_ source: ScheduleNotes.Source, of names: [ExactText]) async throws(JSONRPCError) {
    if source == .api { return try await records.remove([.scheduleSource], each: names) }
    try await records.change([.scheduleSource], each: names) { (_, known, _) throws(JSONRPCError) in
      known?.text == source.rawValue ? nil : .set(body: Array(source.rawValue.utf8))
    }
  }

  private func change(
    _ name: ScheduleName, _ change: @escaping @Sendable (inout Schedule) throws(JSONRPCError) -> Void
  ) async throws(JSONRPCError) {
    try await records.change(.schedule, name.rawValue) { (known, _) throws(JSONRPCError) in
      guard var schedule = Schedule(known) else { throw .notFound("schedule", name.rawValue) }
      try change(&schedule)
      let body = try schedule.checkedBody()
      return known?.body == body ? nil : .set(body: body)
    }
  }
}

extension Schedule {
  fileprivate init?(_ record: Record?) {
    guard let record, !record.isRemoved else { return nil }
    self.init(name: ScheduleName(trusted: record.name.rawValue), body: record.body)
  }
}
