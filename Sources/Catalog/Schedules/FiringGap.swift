import Cluster

/// Consecutive firings that were missed. Times are in seconds since 1970.
package struct FiringGap: Equatable, Sendable {
  package let first: Int64
  package let last: Int64
  package private(set) var count = 1
  /// Whether there are more than `count`.
  package private(set) var hasMore = false

  /// The times of a cron expression are counted one by one, and a gap may span years.
  private static let maximumCounted = 1000

  /// Returns the firings after `former`, up to `last`.
  /// - Parameter known: the previous gap, which is extended if no firing lies between.
  package init(of schedule: Schedule, after former: Firing?, through last: Int64, extending known: FiringGap?) {
    let start = max(former?.time ?? 0, schedule.createdAt)
    first = min(known.flatMap { $0.last == start ? $0.first : nil } ?? schedule.next(after: start) ?? last, last)
    self.last = last
    if case .every(let seconds) = schedule.timing {
      count += Int((last - first) / seconds)
      return
    }
    var time = first
    while time < last, count < Self.maximumCounted, let next = schedule.next(after: time) {
      (time, count) = (next, count + 1)
    }
    hasMore = time < last
  }

  /// As many of the latest times as a schedule has outcomes.
  package func latestTimes(of schedule: Schedule) -> [Int64] {
    schedule.times(from: first, to: last).suffix(ScheduleRun.maximumKept)
  }

  /// Whether a firing ends the gap, or was already due when the schedule continued.
  package func borders(_ time: Int64) -> Bool { (last...last + 2 * Schedule.misfireSeconds).contains(time) }
}

extension FiringGap: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.addInteger(first)
    writer.addInteger(last)
    writer.add(count)
    writer.add(hasMore)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    first = try reader.integer()
    last = try reader.integer()
    count = try reader.value()
    hasMore = try reader.value()
    guard [first, last].allSatisfy(Schedule.dates.contains) else { throw MalformedWire("an invalid time of a gap") }
  }
}
