import Wire

/// The job statistics of one minute.
public struct JobMinute: Hashable, Sendable {
  /// Minutes since 1970, in UTC.
  public let minute: Int
  /// Jobs that succeeded.
  public var completed = 0
  /// Jobs that failed or ran into their timeout, except closing jobs and those that were not run.
  public var failed = 0
  /// Jobs that started for the first time.
  public var started = 0
  /// The total waiting time of the jobs counted in `started`.
  public var waitedMilliseconds = 0
  /// Jobs that ended after having run.
  public var ran = 0
  /// The total running time of the jobs counted in `ran`.
  public var ranMilliseconds = 0

  package init(_ minute: Int) { self.minute = minute }

  package static func + (a: JobMinute, b: JobMinute) -> JobMinute {
    var sum = a
    sum.completed += b.completed
    sum.failed += b.failed
    sum.started += b.started
    sum.waitedMilliseconds += b.waitedMilliseconds
    sum.ran += b.ran
    sum.ranMilliseconds += b.ranMilliseconds
    return sum
  }
}

/// A node's job statistics for the last hour, in constant memory. They are lost on restart.
/// Unrelated to the history of a single job, which is a list of `JobEvent`.
package struct HourlyJobStatistics: Sendable {
  /// The number of minutes kept, including the current one.
  package static let minutes = 60

  /// A ring buffer indexed by the minute of the hour.
  private var ring = (0..<minutes).map { JobMinute($0) }

  /// Records a job's first start.
  /// - Parameter waited: how long the job waited, in milliseconds.
  package mutating func started(at time: Timestamp, waited: Int64) {
    updateMinute(at: time) { minute in
      minute.started += 1
      minute.waitedMilliseconds += Int(max(0, waited))
    }
  }

  /// Records a job's end.
  /// - Parameter ran: how long the job ran, in milliseconds; `nil` for a job that never ran.
  package mutating func ended(at time: Timestamp, isCompleted: Bool, ran: Int64?) {
    updateMinute(at: time) { minute in
      if isCompleted { minute.completed += 1 } else { minute.failed += 1 }
      guard let ran else { return }
      minute.ran += 1
      minute.ranMilliseconds += Int(max(0, ran))
    }
  }

  private mutating func updateMinute(at time: Timestamp, _ body: (inout JobMinute) -> Void) {
    let minute = Self.minute(of: time)
    guard minute >= 0 else { return }
    let slot = minute % Self.minutes
    if ring[slot].minute != minute { ring[slot] = JobMinute(minute) }
    body(&ring[slot])
  }

  /// The minutes of the hour until `now` in which something happened.
  package func lastHour(_ now: Timestamp) -> [JobMinute] {
    let last = Self.minute(of: now)
    return ring.filter { $0.minute > last - Self.minutes && $0.minute <= last && $0 != JobMinute($0.minute) }
      .sorted { $0.minute < $1.minute }
  }

  package static func minute(of time: Timestamp) -> Int { Int(time.milliseconds / 60_000) }
}

extension JobMinute: WireValue {
  public func encode(into writer: inout WireWriter) {
    for number in [minute, completed, failed, started, waitedMilliseconds, ran, ranMilliseconds] { writer.add(number) }
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(try reader.value())
    completed = try reader.value()
    failed = try reader.value()
    started = try reader.value()
    waitedMilliseconds = try reader.value()
    ran = try reader.value()
    ranMilliseconds = try reader.value()
  }
}
