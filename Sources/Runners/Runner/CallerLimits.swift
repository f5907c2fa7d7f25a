import ExactText

/// Bounds the jobs and bytes that one caller may have waiting.
package final class CallerLimits: Sendable {
  private let settings: JobSettings
  private let store: any JobStore
  private let callers = SharedCallerLoads()

  init(_ settings: JobSettings, store: any JobStore) {
    self.settings = settings
    self.store = store
  }

  private var limit: CallerLoad? {
    guard settings.maxWaitingPerCaller != nil || settings.maxWaitingBytesPerCaller != nil else { return nil }
    return CallerLoad(
      jobs: settings.maxWaitingPerCaller ?? .max, bytes: settings.maxWaitingBytesPerCaller ?? .max)
  }

  /// Throws if a new job would exceed its caller's limit on waiting jobs or payload bytes.
  /// - Parameter total: the load of all the caller's jobs that are written together with this one, including it.
  package func refuseExcess(_ job: Job, total: CallerLoad? = nil) async throws(SupervisorError) {
    guard let limit else { return }
    let (jobLoad, caller) = (total ?? CallerLoad(jobs: 1, bytes: job.payload.utf8.count), ExactText(job.callerID))
    var verdict = callers.withLock { $0.add(jobLoad, of: caller, within: limit, at: .now) }
    if verdict == .unknown {
      let start = ContinuousClock.now
      let load = try await mappingStoreErrors(await store.load(of: job.callerID, atMost: limit.jobs))
      verdict = callers.withLock {
        $0.cache(load, of: caller, before: jobLoad, within: limit, took: start.duration(to: .now), at: .now)
        return $0.add(jobLoad, of: caller, within: limit, at: .now)
      }
    }
    // A retry after a lost response adds no job, so an existing job passes.
    guard verdict != .accepted, (try? await store.record(job.id)) == nil else { return }
    guard jobLoad.bytes <= limit.bytes else {
      throw .invalidJob(
        field: "payload", reason: "must have at most \(limit.bytes) bytes \(MessageText.callerBytesSetting)")
    }
    throw refusal
  }

  /// Returns the error of each caller whose new jobs would not fit once other jobs are deleted.
  package func excess(of jobs: [Job], without deleted: Set<JobID>) async throws(SupervisorError) -> [ExactText:
    SupervisorError]
  {
    guard let limit else { return [:] }
    var changes: [ExactText: CallerLoad] = [:]
    for job in jobs {
      let (caller, load) = (ExactText(job.callerID), CallerLoad(jobs: 1, bytes: job.payload.utf8.count))
      changes[caller] = changes[caller].map { $0 + load } ?? load
    }
    let freed = await Array(deleted).concurrentMap(atOnce: 64) { [store] id -> (caller: ExactText, bytes: Int)? in
      guard let record = try? await store.record(id), record.status == .created || record.status == .queued else {
        return nil
      }
      return (ExactText(record.job.callerID), record.job.payload.utf8.count)
    }
    for case let job? in freed {
      changes[job.caller]?.jobs -= 1
      changes[job.caller]?.bytes -= job.bytes
    }
    let most = settings.maxWaitingPerCaller.map { $0 + deleted.count } ?? Int.max
    var errors: [ExactText: SupervisorError] = [:]
    for (caller, change) in changes {
      let load = try await mappingStoreErrors(await store.load(of: caller.rawValue, atMost: most)) + change
      if load.jobs > limit.jobs || load.bytes > limit.bytes { errors[caller] = refusal }
    }
    return errors
  }

  private var refusal: SupervisorError {
    let bounds = [
      settings.maxWaitingPerCaller.map { "\($0) jobs (jobs.max_waiting_per_caller)" },
      settings.maxWaitingBytesPerCaller.map { "\($0) bytes of payloads \(MessageText.callerBytesSetting)" },
    ].compactMap(\.self).joined(separator: " and ")
    return .store(.unavailable("at most \(bounds) \(MessageText.callerLimit)", retryAfterMilliseconds: 5000))
  }
}
