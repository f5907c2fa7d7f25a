import Wire

/// Counts of finished jobs by final status.
public struct EndedJobs: Hashable, Sendable {
  /// Whether the store stopped at a limit, and is still counting the rest.
  package var isLowerBound = false
  /// The number of jobs that succeeded.
  public private(set) var completed = 0
  /// The number of jobs that failed, excluding timeouts.
  public private(set) var failed = 0
  /// The number of jobs that exceeded their timeout.
  public private(set) var timeout = 0

  /// Creates counts of zero.
  public init() {}

  /// The sum over all final statuses.
  public var total: Int { completed + failed + timeout }

  /// Adds `count` jobs to the counter for a status.
  /// - Parameter status: ignored unless it is final.
  public mutating func add(_ status: JobStatus, _ count: Int = 1) {
    switch status {
    case .completed: completed += count
    case .failed: failed += count
    case .timeout: timeout += count
    case .created, .queued, .running: break
    }
  }

  /// Adds the counts status by status.
  public static func + (a: EndedJobs, b: EndedJobs) -> EndedJobs {
    var sum = a
    sum.add(.completed, b.completed)
    sum.add(.failed, b.failed)
    sum.add(.timeout, b.timeout)
    return sum
  }
}

extension EndedJobs: WireValue {
  public func encode(into writer: inout WireWriter) {
    for count in [completed, failed, timeout] { writer.add(count) }
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    (completed, failed, timeout) = (try reader.value(), try reader.value(), try reader.value())
  }
}
