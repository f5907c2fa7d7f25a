import EventLoop
import JobModel

/// The calls that wait for jobs to end. They do not poll: the store reports each end that it commits or is notified of.
///
/// It is not thread-safe: only the store that owns it may use it, on the event loop.
public final class JobEnds {
  /// The job's final record, or the reason why the wait failed.
  public typealias End = Result<JobRecord, JobStoreError>

  private let loop: EventLoop
  private var waits: [JobID: [ObjectIdentifier: Promise<End>]] = [:]

  /// Creates an empty set of waiters, to be used on `loop` only.
  public init(on loop: EventLoop) { self.loop = loop }

  /// The jobs that have at least one waiter.
  public var jobs: some Collection<JobID> { waits.keys }
  /// The number of waiters across all jobs.
  public var count: Int { waits.values.reduce(0) { $0 + $1.count } }
  /// Returns the number of waiters for one job.
  public func count(of id: JobID) -> Int { waits[id]?.count ?? 0 }

  /// Waits until a job has ended.
  /// - Parameter check: starts a read of the job's current state, and resolves the promise if the job has ended.
  ///   The waiter is registered first, so it cannot miss an end in between.
  /// - Throws: the error that the store reports, or `cancelled` if the calling task is cancelled. The waiter is removed
  ///   either way.
  public func wait(for id: JobID, _ check: (Promise<End>) -> Void) async throws(JobStoreError) -> JobRecord {
    if Task.isCancelled { throw .cancelled }
    let end = Promise<End>(on: loop)
    waits[id, default: [:]][ObjectIdentifier(end)] = end
    defer {
      waits[id]?[ObjectIdentifier(end)] = nil
      if waits[id]?.isEmpty == true { waits[id] = nil }
    }
    check(end)
    guard let result = await end.valueUnlessCancelled() else { throw .cancelled }
    return try result.get()
  }

  /// Resumes all waiters for a job with `end`.
  public func resolve(_ id: JobID, _ end: End) {
    guard !waits.isEmpty, let ofJob = waits.removeValue(forKey: id) else { return }
    for wait in ofJob.values { wait.resolve(end) }
  }

  /// Fails all waiters with `closed`.
  public func close() {
    for id in Array(jobs) { resolve(id, .failure(.closed)) }
  }

  /// Returns the outcome for a job's waiters, or `nil` if the job has not ended.
  /// - Parameter record: the stored record; `nil` if there is no such job.
  public static func end(_ id: JobID, found record: JobRecord?) -> End? {
    guard let record else { return .failure(.notFound(id)) }
    return record.status.isFinal ? .success(record) : nil
  }
}

extension JobStoreError {
  /// The `unavailable` error for calls that a closed store can no longer serve.
  public static let closed = JobStoreError.unavailable("the store is closed")
}

extension JobRecord {
  /// Returns a placeholder as the result of a deletion, because every step returns a record. Only its id is meaningful.
  public static func deleted(_ id: JobID) -> JobRecord {
    JobRecord(
      job: Job(
        id: id, callerID: "", contextID: "", payload: "", runner: RunnerName(trusted: "-"),
        executor: ExecutorName(trusted: "-")), createdAt: .now)
  }
}
