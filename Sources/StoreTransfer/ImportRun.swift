import Supervisor
import Terminal

/// Imports an export into a store, in order, verifying each line before using it.
///
/// Runners are registered last. In a shared database, registering a runner makes this process its owner until the
/// process exits, and no node would run that runner's jobs during the import.
package struct ImportRun {
  private let store: MovableStore
  private var reader: ExportReader
  /// The progress so far, and any error that stopped the import.
  package private(set) var summary = ImportSummary()
  private var runners: [RegisteredRunner] = []
  /// The runners of the queued jobs, whose owners must be notified.
  private var runnersWithBacklog: Set<RunnerName> = []
  private var batch: [ExportedJob] = []
  private var batchBytes = 0

  /// The limits of one transaction, in jobs and approximate bytes.
  private static let maximumBatchJobs = 1000
  private static let maximumBatchBytes = 8 << 20

  /// Prepares an import into a store opened with `MovableStore.openForImport`.
  package init(_ reader: ExportReader, into store: MovableStore) {
    self.reader = reader
    self.store = store
  }

  /// Imports until the end of the export, a damaged line or a store error. `summary` holds the outcome.
  package mutating func run() async {
    var progress = ProgressLine()
    do throws(ExportDamage) {
      while summary.refusal == nil, let line = try reader.next() {
        switch line {
        case .header, .checkpoint, .end: break
        case .runner(let runner): runners.append(runner)
        case .job(let job):
          add(job.normalized)
          guard batch.count == Self.maximumBatchJobs || batchBytes > Self.maximumBatchBytes else { continue }
          await writeBatch()
          progress.show("\(reader.jobCount) jobs")
        }
      }
    } catch {
      summary.damage = error
    }
    progress.clear()
    if summary.refusal == nil { await writeBatch() }
    if summary.refusal == nil { await registerRunners() }
    await store.notifyOwners(of: runnersWithBacklog)
  }

  private mutating func add(_ job: ExportedJob) {
    batch.append(job)
    // Standard output counts twice, because the result usually repeats it.
    batchBytes += job.record.job.payload.utf8.count + (job.output.map { 2 * $0.stdout.count + $0.stderr.count } ?? 0)
  }

  private mutating func writeBatch() async {
    let jobs = batch
    (batch, batchBytes) = ([], 0)
    guard !jobs.isEmpty else { return }
    for (job, result) in zip(jobs, await store.put(jobs)) {
      let id = job.record.job.id
      switch result {
      case .success(let creation):
        if creation.isNew { summary.jobs += 1 } else { summary.presentJobs += 1 }
        // Include existing jobs: an earlier import may have been interrupted before it notified the owners.
        if job.record.status == .queued { runnersWithBacklog.insert(job.record.job.runner) }
      case .failure(.conflict): summary.addConflict("job \(id)")
      case .failure(let error): summary.refusal = summary.refusal ?? error
      }
    }
  }

  private mutating func registerRunners() async {
    do throws(JobStoreError) {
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
    } catch {
      summary.refusal = error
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
  /// The number of jobs and runners skipped because a different one has the same ID or name.
  package private(set) var conflicts = 0
  /// The names of the first ten conflicts.
  package private(set) var firstConflicts: [String] = []
  /// Why reading the export stopped early, if it did.
  package var damage: ExportDamage?
  /// The store error that stopped the import, if any.
  package var refusal: JobStoreError?

  mutating func addConflict(_ name: String) {
    conflicts += 1
    if firstConflicts.count < 10 { firstConflicts.append(name) }
  }
}
