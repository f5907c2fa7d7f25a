import EventLoop
import Synchronization

/// How long the jobs of a node wait and run, and how often they are started, all runners together: for `GET /metrics`
/// and `node.history`.
public final class JobMeasurements: Sendable {
  /// From a job's creation to its first start, including any scheduled delay (`runAt`).
  public let waiting = Histogram(.long)
  /// From the last start of a job to its end.
  public let running = Histogram(.long)
  /// From the committed start until a launcher has the job, covering workspace and control group.
  public let launching = Histogram(.short)
  /// The schedule firings that this node has handled.
  public let firings = Tally<FiringOutcome>()
  /// The leases of remote workers that have ended at this node.
  public let leases = Tally<LeaseOutcome>()
  /// Counts the attempts after a job's first. Written only on the loop.
  private let retries = Atomic<UInt64>(0)
  private let exhaustions = Atomic<UInt64>(0)
  /// `lastExhausted` in milliseconds since 1970; 0 for none.
  private let lastExhaustion = Atomic<Int64>(0)
  private let adopted = Atomic<UInt64>(0)
  private let history = Mutex(HourlyJobStatistics())

  package init() {}

  /// Runners that this node took over from nodes that were gone.
  public var adoptions: UInt64 { adopted.load(ordering: .relaxed) }

  package func adopted(_ runners: Int) { adopted.add(UInt64(runners), ordering: .relaxed) }

  /// The number of jobs that ended unsuccessfully after at least one retry.
  public var exhausted: UInt64 { exhaustions.load(ordering: .relaxed) }

  /// When the latest job counted in `exhausted` ended; `nil` if there was none.
  public var lastExhausted: Timestamp? {
    let time = lastExhaustion.load(ordering: .relaxed)
    return time == 0 ? nil : Timestamp(milliseconds: time)
  }

  /// The number of attempts started, and how many of them were retries.
  public var attempts: (all: UInt64, again: UInt64) {
    let again = retries.load(ordering: .relaxed)
    // `waiting` has one sample for each first attempt.
    return (waiting.count + again, again)
  }

  /// Records the start of an attempt.
  /// - Parameter record: the committed record.
  package func started(_ record: JobRecord) {
    guard record.attempt <= 1 else {
      return retries.store(retries.load(ordering: .relaxed) + 1, ordering: .relaxed)
    }
    waiting.add(record.startedAt.map { record.createdAt.duration(to: $0) } ?? .zero)
    guard let start = record.startedAt else { return }
    // Unlike the `waiting` histogram, the hourly statistics do not count a scheduled delay (`runAt`) as waiting time.
    let ready = max(record.createdAt, record.job.options?.runAt ?? record.createdAt)
    history.withLock { $0.started(at: start, waited: start.milliseconds - ready.milliseconds) }
  }

  /// Records a job's end, and its running time if it ran.
  package func ended(_ record: JobRecord) {
    guard let end = record.completedAt else { return }
    if record.status != .completed, record.attempt > 1 {
      exhaustions.store(exhaustions.load(ordering: .relaxed) + 1, ordering: .relaxed)
      lastExhaustion.store(end.milliseconds, ordering: .relaxed)
    }
    if let start = record.startedAt { running.add(start.duration(to: end)) }
    // A fault counts once: for the job that had it, and not for the later steps or the run.
    if record.status == .failed, record.isNotRun || record.job.steps != nil { return }
    let ran = record.startedAt.map { end.milliseconds - $0.milliseconds }
    history.withLock { $0.ended(at: end, isCompleted: record.status == .completed, ran: ran) }
  }

  /// The minutes of the last hour in which something happened.
  package var lastHour: [JobMinute] { history.withLock { $0.lastHour(.now) } }
}

/// The outcome of one firing of a schedule.
public enum FiringOutcome: String, CaseIterable, Sendable {
  /// Its job was queued.
  case fired
  /// The job before had not ended (`Schedule.Overlap.skip`).
  case skipped
  /// The firing was overdue and the catch-up policy dropped it; several in a row count as one. Also counts the reset of
  /// a firing that a wrong clock recorded in the future.
  case missed
  /// The runner does not accept its job.
  case refused
}

/// How the lease of a remote worker ended.
public enum LeaseOutcome: String, CaseIterable, Sendable { case finished, released, expired }
