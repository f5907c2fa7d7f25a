/// An entry in a node's event log, which lists job events in commit order.
public struct LoggedEvent: Hashable, Sendable {
  /// Its position in that node's log.
  public let position: Int64
  /// The job that the event is about.
  public let job: JobID
  /// The runner that the job names.
  public let runner: RunnerName
  /// The job's caller, for filtering.
  public let callerID: String
  /// What happened, and when.
  public let event: JobEvent
  /// The job's trace context, if it has one.
  public let trace: TraceContext?

  /// Creates an entry from an event and the attributes of its job.
  public init(
    position: Int64, job: JobID, runner: RunnerName, callerID: String, event: JobEvent, trace: TraceContext? = nil
  ) {
    self.position = position
    self.job = job
    self.runner = runner
    self.callerID = callerID
    self.event = event
    self.trace = trace
  }
}

/// Where to read a log.
public enum LogPlace: Hashable, Sendable {
  /// After a position.
  case after(Int64)
  /// From the first event that was logged at or after this instant.
  case since(Timestamp)
  /// At the tail of the log, returning its most recent events.
  case end

  /// Whether this is a position from which a log cannot be resumed: the events after it were pruned, or it lies beyond
  /// the end, because the store was replaced or restored from a backup.
  /// - Parameters:
  ///   - beforeFirst: the position after which the retained events begin.
  ///   - end: the log's last position.
  public func isOutside(_ beforeFirst: Int64, _ end: Int64) -> Bool {
    if case .after(let position) = self { position < beforeFirst || position > end } else { false }
  }
}

/// A part of a log.
public struct LogPage: Hashable, Sendable {
  /// The entries, in log order.
  public let events: [LoggedEvent]
  /// The last position scanned; the next read continues after it.
  public let last: Int64
  /// Whether the read stopped at its limit, so that more events may follow this page.
  public let isFull: Bool
  /// Where the log now begins, if it cannot be read from the requested position (`LogPlace.isOutside`); otherwise `nil`.
  public let oldest: Int64?

  /// Creates a page; pass `oldest` only to report pruned events.
  public init(events: [LoggedEvent], last: Int64, isFull: Bool, oldest: Int64? = nil) {
    self.events = events
    self.last = last
    self.isFull = isFull
    self.oldest = oldest
  }
}
