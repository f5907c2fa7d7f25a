import ExactText
import JobModel
import Synchronization

/// A cache of each caller's load, because counting in the store for every new job gets slower as the backlog grows.
///
/// The store's last count plus the jobs accepted since is an upper bound on a caller's load, except for concurrent
/// writes and jobs that other nodes accept. The store is therefore queried only when this estimate reaches the limit or
/// the entry expires.
package struct CallerLoads: Sendable {
  private struct Entry {
    var load: CallerLoad
    /// When the entry expires, since other nodes may have accepted jobs meanwhile.
    let expiry: ContinuousClock.Instant
    /// Until then, jobs over the limit are refused without a recount, because the last count left no capacity.
    let refusesUntil: ContinuousClock.Instant
  }

  package enum Verdict: Hashable, Sendable { case accepted, refused, unknown }

  private var entries: [ExactText: Entry] = [:]
  private static let maximumEntries = 1000
  private static let minimumLifetime: Duration = .seconds(5)

  /// Checks a new job against its caller's limit and counts it if accepted; `.unknown` calls for a recount.
  package mutating func add(
    _ job: CallerLoad, of caller: ExactText, within limit: CallerLoad, at now: ContinuousClock.Instant
  )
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
  package mutating func cache(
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
package final class SharedCallerLoads: Sendable {
  private let loads = Mutex(CallerLoads())

  package init() {}

  package func withLock<Value: Sendable>(_ body: (inout CallerLoads) -> Value) -> Value { loads.withLock { body(&$0) } }
}
