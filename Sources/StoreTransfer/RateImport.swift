import EventLoop
import Gossip
import Supervisor
import TLS

/// Rebuilds the windows of rate limits, which an export lacks, from the histories of its jobs.
struct RateImport {
  private typealias Limit = (subject: RatedStart.Subject, rate: StartRate)

  private var queues: [RunnerName: QueueName] = [:]
  /// The rates of each queue's runners. A history does not say which of them took the job, so a start counts for all.
  private var runnerLimits: [QueueName: [Limit]] = [:]

  /// - Parameters:
  ///   - registered: of two runners with the same name, the later one counts.
  ///   - records: the store's records, including the imported ones.
  init(registered: [RegisteredRunner], configured: [RunnerSettings], records: [Record]) {
    var rates: [RunnerName: StartRate] = [:]
    for runner in registered { queues[runner.name] = runner.queue }
    for runner in configured { (queues[runner.name], rates[runner.name]) = (runner.queue, runner.rate) }
    let directory = CatalogDirectory()
    for record in records where record.kind == CatalogDirectory.kind { directory.learn(record) }
    for (runner, queue) in queues {
      guard let rate = directory[runner].rate ?? rates[runner] else { continue }
      runnerLimits[queue, default: []].append((.runner(runner), rate))
    }
  }

  /// Stores the starts of the jobs that the store lacks; it has counted the others already. Call it before storing the
  /// jobs, so that an interrupted import loses no start. It is safe to repeat.
  func countStarts(of jobs: [WholeJob], in store: any WholeJobStore) async throws(JobStoreError) {
    let now = store.time.now
    let recent = jobs.map { (job: $0.record.job, starts: starts(of: $0, at: now)) }.filter { !$0.starts.isEmpty }
    let uncounted = try await recent.concurrentMapUntilFailure(atOnce: 64) {
      (entry) async throws(JobStoreError) -> [RatedStart] in
      do throws(JobStoreError) {
        return try await store.record(entry.job.id).job == entry.job ? [] : entry.starts
      } catch {
        guard case .notFound = error else { throw error }
        return entry.starts
      }
    }.flatMap { $0 }
    if !uncounted.isEmpty { try await store.keep(uncounted, refunding: []) }
  }

  /// Returns the starts of a job that still count at `now`.
  private func starts(of whole: WholeJob, at now: Timestamp) -> [RatedStart] {
    let job = whole.record.job
    guard let queue = queues[job.runner] else { return [] }
    var limits = runnerLimits[queue] ?? []
    if let limit = job.options?.limit, let rate = limit.rate { limits.append((.key(limit.key), rate)) }
    if limits.isEmpty { return [] }
    var starts: [RatedStart] = []
    for attempt in JobEvent.list(whole.normalized.history).attempts {
      // The clock of the exported store may have been ahead.
      let time = min(attempt.startedAt, now)
      for (subject, rate) in limits where time + rate.span > now {
        let id = RatedStart.ID(queue: queue, number: Self.number(of: attempt, of: job.id, against: subject))
        starts.append(RatedStart(id: id, subject: subject, time: time, expiry: time + rate.span))
      }
    }
    return starts
  }

  /// Returns a number that is the same in every import, so that a store keeps the start once. It is not negative.
  private static func number(of attempt: JobAttempt, of job: JobID, against subject: RatedStart.Subject) -> Int64 {
    let name = "\(job)\n\(attempt.number)\n\(attempt.startedAt.milliseconds)\n\(subject.isKey)\n\(subject.name)"
    return SHA256.digest(name.utf8).prefix(7).reduce(0) { $0 << 8 | Int64($1) }
  }
}
