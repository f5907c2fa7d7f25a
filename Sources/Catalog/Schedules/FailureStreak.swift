import Cluster

/// A schedule's failed runs since its last success. The outcomes cannot tell, because skipped and missed firings push
/// the runs out. Times are those of the firings, in seconds since 1970.
package struct FailureStreak: Equatable, Sendable {
  /// So many failures in a row are a problem.
  package static let threshold = 3
  package static let reminderSeconds: Int64 = 3600

  /// The latest failures up to the threshold, oldest first.
  package private(set) var times: [Int64] = []
  /// The run that reached the threshold, and the latest about which people are told. Both are 0 before that.
  private var reachedAt: Int64 = 0
  private var remindedAt: Int64 = 0

  package init() {}

  package var isProblem: Bool { times.count >= Self.threshold }

  /// Takes what is known of the latest runs, which may repeat earlier calls.
  package mutating func update(failures: [Int64], lastSuccess: Int64?) {
    let all = Set(times + failures).filter { $0 > lastSuccess ?? .min }.sorted()
    if let lastSuccess, let first = times.first, first <= lastSuccess { self = FailureStreak() }
    times = all.suffix(Self.threshold)
    guard isProblem else { return }
    if reachedAt == 0 { (reachedAt, remindedAt) = (all[Self.threshold - 1], all[Self.threshold - 1]) }
    for time in all where time >= remindedAt + Self.reminderSeconds { remindedAt = time }
  }

  /// Whether a failed run only continues the problem.
  package func isContinued(at time: Int64) -> Bool { isProblem && time > reachedAt }

  package func isReminder(at time: Int64) -> Bool { time == remindedAt || time >= remindedAt + Self.reminderSeconds }
}

extension FailureStreak: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(times.map { Int($0) })
    writer.addInteger(reachedAt)
    writer.addInteger(remindedAt)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    times = try reader.value([Int].self).map { Int64($0) }
    reachedAt = try reader.integer()
    remindedAt = try reader.integer()
    guard (times + [reachedAt, remindedAt]).allSatisfy(Schedule.dates.contains) else {
      throw MalformedWire("an invalid time of a failed run")
    }
  }
}
