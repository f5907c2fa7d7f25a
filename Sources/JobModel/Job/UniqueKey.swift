import ExactText

/// A deduplication key. A job is rejected while another job of its runner has the same key and is in one of `states`,
/// or was created within the last `seconds`.
public struct UniqueKey: Hashable, Sendable {
  /// The default for `states`: all unfinished states.
  public static let defaultStates: Set<JobStatus> = [.created, .queued, .running]

  /// The client-chosen key, compared byte by byte.
  public let key: ExactText
  /// The states in which another job with this key counts as a duplicate.
  public let states: Set<JobStatus>
  /// How long after its creation another job counts as a duplicate in any state.
  public let seconds: Double

  /// Creates a key that by default conflicts only with unfinished jobs.
  public init(key: ExactText, states: Set<JobStatus> = defaultStates, seconds: Double = 0) {
    self.key = key
    self.states = states
    self.seconds = seconds
  }

  /// The first word of the job's stored options, which stores use to look up the key.
  public var word: String { "unique=\(JobOptions.encoded(key.rawValue))" }
}

extension Job {
  /// Whether the job's unique key must be checked again when it is started. If created jobs do not hold the key, any
  /// number of them can pass the check at creation.
  package var takesKeyAtStart: Bool { options?.unique?.states.contains(.created) == false }

  /// Whether the job takes its unique key at the moment when it is queued.
  package var takesKeyWhenQueued: Bool { takesKeyAtStart && options?.unique?.states.contains(.queued) == true }
}

extension [Job] {
  /// Returns one entry per job: `duplicate` if it could not be queued together with an earlier job of the list.
  package var duplicatesWhenQueued: [SupervisorError?] {
    var holders: [RunnerName: [ExactText: JobID]] = [:]
    return map { job -> SupervisorError? in
      guard let key = job.options?.unique?.key else { return nil }
      let holder = holders[job.runner]?[key] ?? job.id
      holders[job.runner, default: [:]][key] = holder
      return holder != job.id && job.takesKeyWhenQueued ? .duplicate(of: holder) : nil
    }
  }
}

extension JobStore {
  /// Throws `duplicate` if another job holds this job's unique key.
  /// - Parameter isRetry: whether the job already exists and is being retried or started. If so, the time window does not apply.
  package func refuseDuplicate(_ job: Job, isRetry: Bool = false) async throws(SupervisorError) {
    guard var key = job.options?.unique else { return }
    if isRetry { key = UniqueKey(key: key.key, states: key.states) }
    let holder = try await mappingStoreErrors(await self.holder(of: key, runner: job.runner, besides: job.id))
    guard let holder else { return }
    // If this job itself already exists, it is no duplicate: its client is repeating a call whose response was lost.
    // The job may have ended since, and another job may have taken the key.
    if !isRetry, (try? await record(job.id)) != nil { return }
    throw .duplicate(of: holder)
  }
}
