import ExactText
import Synchronization

/// The total size of one caller's waiting jobs.
public struct CallerLoad: Hashable, Sendable {
  /// The number of created or queued jobs.
  public var jobs: Int
  /// The total size of their payloads.
  public var bytes: Int

  /// Creates a load from a job count and payload bytes.
  public init(jobs: Int, bytes: Int) {
    self.jobs = jobs
    self.bytes = bytes
  }

  static func + (a: CallerLoad, b: CallerLoad) -> CallerLoad {
    CallerLoad(jobs: a.jobs + b.jobs, bytes: a.bytes + b.bytes)
  }
}

/// A cache of each caller's load, because counting in the store for every new job gets slower as the backlog grows.
///
/// The store's last count plus the jobs accepted since is an upper bound on a caller's load, except for concurrent
/// writes and jobs that other nodes accept. The store is therefore queried only when this estimate reaches the limit or
/// the entry expires.
struct CallerLoads: Sendable {
  private struct Entry {
    var load: CallerLoad
    /// When the entry expires, since other nodes may have accepted jobs meanwhile.
    let expiry: ContinuousClock.Instant
    /// Until then, jobs over the limit are refused without a recount, because the last count left no capacity.
    let refusesUntil: ContinuousClock.Instant
  }

  enum Verdict: Hashable, Sendable { case accepted, refused, unknown }

  private var entries: [ExactText: Entry] = [:]
  private static let maximumEntries = 1000
  private static let minimumLifetime: Duration = .seconds(5)

  /// Checks a new job against its caller's limit and counts it if accepted; `.unknown` calls for a recount.
  mutating func add(_ job: CallerLoad, of caller: ExactText, within limit: CallerLoad, at now: ContinuousClock.Instant)
    -> Verdict
  {
    guard let entry = entries[caller], now < entry.expiry else { return .unknown }
    let sum = entry.load + job
    guard sum.jobs <= limit.jobs, sum.bytes <= limit.bytes else {
      return now < entry.refusesUntil ? .refused : .unknown
    }
    entries[caller]!.load = sum
    return .accepted
  }

  /// Caches a caller's load as the store has just counted it, which does not include the new `job` yet.
  /// - Parameter took: the query's duration. The entry, and a refusal, stay valid for at least ten times as long.
  mutating func cache(
    _ load: CallerLoad, of caller: ExactText, before job: CallerLoad, within limit: CallerLoad, took: Duration,
    at now: ContinuousClock.Instant
  ) {
    if entries.count >= Self.maximumEntries { entries = entries.filter { now < $0.value.expiry } }
    if entries.count >= Self.maximumEntries { entries = [:] }
    let sum = load + job
    let hasCapacity = sum.jobs <= limit.jobs && sum.bytes <= limit.bytes
    let recountPause = took * 10
    entries[caller] = Entry(
      load: load, expiry: now + max(Self.minimumLifetime, recountPause),
      refusesUntil: hasCapacity ? now : now + recountPause)
  }
}

/// A `CallerLoads` behind a mutex, shared by all tasks of a node.
final class SharedCallerLoads: Sendable {
  private let loads = Mutex(CallerLoads())

  func withLock<Value: Sendable>(_ body: (inout CallerLoads) -> Value) -> Value { loads.withLock { body(&$0) } }
}

extension RunnerContext {
  /// Throws if a new job would exceed its caller's limit on waiting jobs or payload bytes.
  func refuseExcess(_ job: Job) async throws(SupervisorError) {
    guard settings.maxWaitingPerCaller != nil || settings.maxWaitingBytesPerCaller != nil else { return }
    let limit = CallerLoad(
      jobs: settings.maxWaitingPerCaller ?? .max, bytes: settings.maxWaitingBytesPerCaller ?? .max)
    let (jobLoad, caller) = (CallerLoad(jobs: 1, bytes: job.payload.utf8.count), ExactText(job.callerID))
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
        field: "payload", reason: "must have at most \(limit.bytes) bytes (jobs.max_waiting_bytes_per_caller)")
    }
    let bounds = [
      settings.maxWaitingPerCaller.map { "\($0) jobs (jobs.max_waiting_per_caller)" },
      settings.maxWaitingBytesPerCaller.map { "\($0) bytes of payloads (jobs.max_waiting_bytes_per_caller)" },
    ].compactMap(\.self).joined(separator: " and ")
    throw .store(.unavailable("at most \(bounds) may wait per caller_id", retryAfterMilliseconds: 5000))
  }
}
