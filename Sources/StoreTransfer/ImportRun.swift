import Gossip
import NodeSettings
import Supervisor
import Terminal

/// Imports an export into a store, in order, verifying each line before using it.
///
/// Records are stored first, so that no job is ever there without its runner's settings.
///
/// Runners are registered last. In a shared database, registering a runner makes this process its owner until the
/// process exits, and no node would run that runner's jobs during the import.
package struct ImportRun {
  private let store: MovableStore
  private var reader: ExportReader
  private let configuration: NodeConfiguration
  private let pauses: Bool
  /// The records to store; `nil` before the header, and once they are stored.
  private var records: [Record]?
  private var webhooks: WebhookImport?
  private var rates: RateImport?
  /// The progress so far, and any error that stopped the import.
  package private(set) var summary = ImportSummary()
  private var runners: [RegisteredRunner] = []
  /// The runners of the queued jobs, whose owners must be notified.
  private var runnersWithBacklog: Set<RunnerName> = []
  private var batch: [WholeJob] = []
  private var batchBytes = 0
  /// The id under which the latest job was stored.
  private var lastJob: JobID?

  /// The limits of one transaction, in jobs and approximate bytes.
  private static let maximumBatchJobs = 1000
  private static let maximumBatchBytes = 8 << 20

  /// Prepares an import into a store opened with `MovableStore.openForImport`.
  /// - Parameter pauses: whether to hold runners, schedules and webhooks until `store.resume`.
  package init(_ reader: ExportReader, into store: MovableStore, _ configuration: NodeConfiguration, pauses: Bool) {
    self.configuration = configuration
    self.pauses = pauses
    self.reader = reader
    self.store = store
  }

  /// Imports until the end of the export, a damaged line or a store error. `summary` holds the outcome.
  package mutating func run() async {
    var progress = ProgressLine()
    do throws(JobStoreError) {
      // Files precede their jobs, and running nodes delete those that stay unused for too long.
      var sets: [String: RunnerName] = [:]
      var retainedAt = ContinuousClock.now
      while let line = nextLine() {
        try await take(line)
        if case .postgres = store, case .files(.set(let set)) = line { sets[set.id] = set.runner }
        if retainedAt.duration(to: .now) > configuration.jobs.options.uploadTime / 4 {
          for (id, runner) in sets { _ = try await store.jobs.retain(id, of: runner) }
          retainedAt = .now
        }
        if batch.count == 1 { progress.show("\(reader.jobCount - 1) jobs") }
      }
      try await writeBatch()
      try await webhooks?.finish()
      summary.webhooks = webhooks?.count ?? 0
      try await registerRunners()
    } catch {
      summary.refusal = error
    }
    progress.clear()
    await store.notifyOwners(of: runnersWithBacklog)
  }

  private mutating func nextLine() -> ExportLine? {
    do throws(ExportDamage) { return try reader.next() } catch {
      summary.damage = error
      return nil
    }
  }

  private mutating func take(_ line: ExportLine) async throws(JobStoreError) {
    switch line {
    case .header(let header):
      records = []
      webhooks = WebhookImport(into: store, exportedAt: header.createdAt)
      summary.lacksRecords = header.version == 1
    case .record(let record): records = (records.take() ?? []) + [record]
    case .runner(let runner): runners.append(runner)
    case .files(let files): try await files.write(to: store.jobs)
    case .job(let job):
      batch.append(job)
      batchBytes += job.approximateBytes
      if batch.count == Self.maximumBatchJobs || batchBytes > Self.maximumBatchBytes { try await writeBatch() }
    case .output(let page):
      try await writeBatch()
      if let lastJob { try await store.jobs.add(page, to: lastJob) }
    case .webhook(let message):
      try await writeBatch()
      try await webhooks?.add(message)
    case .checkpoint, .end: break
    }
  }

  private mutating func writeBatch() async throws(JobStoreError) {
    if let records = records.take() {
      let (stored, outdated, all) = try await store.merge(records, pauses: pauses, configuration)
      summary.records += stored
      summary.outdatedRecords += outdated.map(\.name.rawValue)
      summary.isPaused = pauses
      rates = RateImport(
        registered: runners + (try await store.runners()), configured: configuration.runners, records: all)
    }
    let jobs = batch
    (batch, batchBytes) = ([], 0)
    try await rates?.countStarts(of: jobs, in: store.jobs)
    for (job, adoption) in zip(jobs, try await store.jobs.adopt(jobs)) {
      let record = job.record
      lastJob = adoption.id(of: job)
      switch adoption {
      case .added: summary.jobs += 1
      case .present: summary.presentJobs += 1
      case .renamed(let id):
        summary.addConflict("job \(record.job.id)")
        summary.addRenamed(id)
      case .otherResult(let id): summary.addRenamed(id)
      }
      // Include existing jobs: an earlier import may have been interrupted before it notified the owners.
      if record.status == .queued || record.status == .running { runnersWithBacklog.insert(record.job.runner) }
    }
  }

  private mutating func registerRunners() async throws(JobStoreError) {
    var present: [RunnerName: QueueName] = [:]
    for runner in try await store.runners() { present[runner.name] = runner.queue }
    for runner in runners {
      if let queue = present[runner.name] {
        if queue == runner.queue { summary.presentRunners += 1 } else { summary.addConflict("runner \(runner.name)") }
      } else {
        try await store.jobs.save(runner)
        summary.runners += 1
      }
    }
  }
}

/// What an import has done.
package struct ImportSummary {
  /// The number of runners newly registered.
  package var runners = 0
  /// The number of jobs newly created.
  package var jobs = 0
  /// The number of runners that already existed with the same queue.
  package var presentRunners = 0
  /// The number of jobs that already existed with the same definition.
  package var presentJobs = 0
  /// The number of records stored: keys, schedules, settings and the like.
  package var records = 0
  /// The names of the records of which the store has a later version.
  package var outdatedRecords: [String] = []
  /// Whether the export's format has no records.
  package var lacksRecords = false
  /// The number of undelivered webhook messages in the export.
  package var webhooks = 0
  /// Whether this import has paused the store.
  package var isPaused = false
  /// The number of jobs that are kept under a derived ID, and the first ten of these IDs.
  package private(set) var renamed = 0
  package private(set) var firstRenamed: [JobID] = []
  /// The number of jobs and runners whose ID or name a different one has. Such a runner is skipped.
  package private(set) var conflicts = 0
  /// The names of the first ten conflicts.
  package private(set) var firstConflicts: [String] = []
  /// Why reading the export stopped early, if it did.
  package var damage: ExportDamage?
  /// The store error that stopped the import, if any.
  package var refusal: JobStoreError?

  mutating func addRenamed(_ id: JobID) {
    renamed += 1
    if firstRenamed.count < 10 { firstRenamed.append(id) }
  }

  mutating func addConflict(_ name: String) {
    conflicts += 1
    if firstConflicts.count < 10 { firstConflicts.append(name) }
  }
}
