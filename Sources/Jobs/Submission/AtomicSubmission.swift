import EventLoop
import ExactText
import JobModel

/// Checks a list of valid jobs against one store, and writes them in one transaction if none is refused. Jobs that
/// exist already are accepted, so the call can be repeated. Use it on the loop.
struct AtomicSubmission: Sendable {
  enum Outcome: Sendable {
    /// The records of all jobs, whether new or not.
    case stored([JobRecord])
    /// Nothing was written. One entry per job: its error, or `nil` if it was not at fault.
    case refused([SupervisorError?])
  }

  /// What has to be done for one job.
  private enum Need: Sendable {
    case write(JobWrite)
    case nothing(JobRecord)
  }

  let callers: CallerLimits
  let uniqueKeys: UniqueKeys
  let loop: EventLoop
  let store: any AtomicJobStore
  let starts: Bool
  /// The generation of each runner's queue; `nil` if the jobs are written on behalf of their owners.
  let generations: [RunnerName: UInt64]?

  /// How often to check and write while concurrent calls keep changing the same jobs.
  private static let attempts = 3

  func write(_ jobs: [Job]) async throws(SupervisorError) -> Outcome {
    let keys = Set(jobs.compactMap { KeyClaim($0, isNew: true)?.name })
    let end = await uniqueKeys.lock(keys)
    defer { uniqueKeys.unlock(keys, end) }
    for _ in 1..<Self.attempts {
      do throws(SupervisorError) { return try await checkAndWrite(jobs) } catch {
        guard error.cause == .contended else { throw error }
      }
    }
    return try await checkAndWrite(jobs)
  }

  private func checkAndWrite(_ jobs: [Job]) async throws(SupervisorError) -> Outcome {
    let now = Timestamp.now
    let needs = await jobs.concurrentMap(atOnce: 256, on: loop) { job in
      await Result.of { () async throws(SupervisorError) in try await need(of: job, at: now) }
    }
    var errors = [SupervisorError?](repeating: nil, count: jobs.count)
    var (writes, present): ([JobWrite], [JobRecord]) = ([], [])
    var (earlier, holders): ([JobID: Job], [ExclusiveName: JobID]) = ([:], [:])
    for (index, job) in jobs.enumerated() {
      if let first = earlier[job.id] {
        if first != job { errors[index] = .store(.conflict(job.id)) }
        continue
      }
      earlier[job.id] = job
      switch needs[index] {
      case .failure(let error): errors[index] = error
      case .success(.nothing(let record)): present.append(record)
      case .success(.write(let write)):
        writes.append(write)
        guard let name = KeyClaim(job, isNew: true)?.name else { continue }
        if let holder = holders[name], excludesEarlierJobs(write) { errors[index] = .duplicate(of: holder) }
        holders[name] = holders[name] ?? job.id
      }
    }
    guard errors.allSatisfy({ $0 == nil }) else { return .refused(errors) }
    guard !writes.isEmpty else { return .stored(present) }
    try await refuseExcess(writes)
    let written = try await mappingStoreErrors(await store.write(together: writes, isForOwners: generations == nil))
    return .stored(present + written)
  }

  private func need(of job: Job, at now: Timestamp) async throws(SupervisorError) -> Need {
    let generation = generations?[job.runner] ?? 0
    let present: JobRecord
    do throws(JobStoreError) { present = try await store.record(job.id) } catch {
      guard case .notFound = error else { throw .store(error) }
      try await store.refuseDuplicate(job)
      return .write(.create(JobRecord(new: job, isQueued: starts, generation: generation, at: now)))
    }
    guard present.job == job else { throw .store(.conflict(job.id)) }
    guard starts, present.status == .created else { return .nothing(present) }
    if job.takesKeyAtStart { try await store.refuseDuplicate(job, isRetry: true) }
    return .write(.enqueue(job, generation: generation))
  }

  /// Whether an earlier job of this submission that has the same unique key holds it against this write.
  private func excludesEarlierJobs(_ write: JobWrite) -> Bool {
    guard let key = write.keyClaim?.key else { return false }
    return key.seconds > 0 || key.states.contains(.created) || starts && key.states.contains(.queued)
  }

  /// Checks each caller's new jobs as a whole, since the store counts none of them before the commit.
  private func refuseExcess(_ writes: [JobWrite]) async throws(SupervisorError) {
    var loads: [ExactText: (first: Job, load: CallerLoad)] = [:]
    for case .create(let record) in writes {
      let (job, caller) = (record.job, ExactText(record.job.callerID))
      var entry = loads[caller] ?? (job, CallerLoad(jobs: 0, bytes: 0))
      entry.load.jobs += 1
      entry.load.bytes += job.payload.utf8.count
      loads[caller] = entry
    }
    for (job, load) in loads.values { try await callers.refuseExcess(job, total: load) }
  }
}
