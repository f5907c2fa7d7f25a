import ExactText

/// A request for a page of a node's event log.
public struct LogRequest: Hashable, Sendable {
  /// Whose log to read. With a shared store, any node can read the logs of nodes that are gone.
  public var node: NodeName
  /// Where to start reading.
  public var place: LogPlace
  /// Selects the events to return.
  public var filter: EventFilter
  /// The maximum number of log positions to read. Each holds one step (a store's write of one job), which may have
  /// several events, so the page may contain more events than this.
  public var limit: Int
  /// For how long to wait for an event that matches, in milliseconds.
  public var waitMilliseconds: Int

  package init(node: NodeName, place: LogPlace, filter: EventFilter, limit: Int, waitMilliseconds: Int) {
    self.node = node
    self.place = place
    self.filter = filter
    self.limit = limit
    self.waitMilliseconds = waitMilliseconds
  }
}

/// Selects job events. A `nil` field matches all.
public struct EventFilter: Hashable, Sendable {
  /// Matches events of any of these kinds.
  public var kinds: Set<JobEvent.Kind>?
  /// Matches the events of this job.
  public var job: JobID?
  /// Matches the jobs of any of these runners.
  public var runners: Set<RunnerName>?
  /// Matches the jobs of this caller, compared by bytes.
  public var callerID: String?

  /// Creates a filter that matches every event.
  public init() {}

  /// Returns whether an event satisfies every field that is set.
  public func matches(_ event: LoggedEvent) -> Bool {
    kinds?.contains(event.event.kind) ?? true && job.map { $0 == event.job } ?? true
      && runners?.contains(event.runner) ?? true && callerID.map { $0.isExactly(event.callerID) } ?? true
  }
}

extension LogPage {
  /// Keeps only the matching events; a store returns all events of a step if any of them matches.
  package func only(_ filter: EventFilter) -> LogPage {
    LogPage(events: events.filter(filter.matches), last: last, isFull: isFull, oldest: oldest)
  }
}
