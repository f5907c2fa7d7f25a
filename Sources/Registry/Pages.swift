extension RunnerRegistry {
  /// A page of jobs and the cursor for the next page.
  public struct Page: Sendable {
    /// The matching jobs, newest first.
    public let jobs: [JobRecord]
    /// The nodes that could not be queried, and whose jobs are therefore missing.
    public let unreachable: [NodeName]
    /// The nodes that this page and the following pages cover.
    public let nodes: [NodeName]
    let positions: Positions
    let isLast: Bool

    enum Positions: Sendable {
      /// The cursor after each job and at the end of the page, when one store has all jobs.
      case ofStore([String], end: String?)
      /// The cursor after each job, and the one at the end of the page.
      case ofCluster([JobListCursor], end: JobListCursor)
    }

    /// Returns the cursor that resumes after the first `count` jobs of this page; `nil` if nothing follows.
    public func cursor(after count: Int) -> String? {
      guard count < jobs.count || !isLast else { return nil }
      switch positions {
      case .ofStore(let positions, let end): return count == jobs.count ? end : count == 0 ? nil : positions[count - 1]
      case .ofCluster(let positions, let end): return count == jobs.count ? end.text : positions[count - 1].text
      }
    }

    /// The cursor of the next page; `nil` on the last.
    public var next: String? { cursor(after: jobs.count) }

    /// Returns a page of the first `limit` jobs that match. Its cursor also skips the rejected jobs.
    package func keeping(_ limit: Int, where isMatch: (JobRecord) -> Bool) -> Page {
      let matches = jobs.indices.filter { isMatch(jobs[$0]) }
      let kept = matches.prefix(limit)
      let cut = matches.count > limit ? matches[limit] - 1 : nil
      let remaining: Positions =
        switch positions {
        case .ofStore(let all, let end): .ofStore(kept.map { all[$0] }, end: cut.map { all[$0] } ?? end)
        case .ofCluster(let all, let end): .ofCluster(kept.map { all[$0] }, end: cut.map { all[$0] } ?? end)
        }
      return Page(
        jobs: kept.map { jobs[$0] }, unreachable: unreachable, nodes: nodes, positions: remaining,
        isLast: isLast && cut == nil)
    }
  }

  /// A page of events and the cursor for the next page.
  public struct EventPage: Sendable {
    /// The events by timestamp; those of one node are in the order in which they happened.
    public let events: [LoggedEvent]
    let positions: ClusterCursor
    /// Nodes whose logs could not be read. Their events are delivered when they return.
    public let missing: [NodeName]
    /// Set if a node has already discarded events that follow the requested cursor: the cursor from which the events
    /// that remain can be read.
    public let oldest: String?

    /// The opaque cursor to pass to the next `events` call.
    public var cursor: String { positions.text }

    /// Returns the next page, built from `update` without the events that were already read.
    func followed(by update: EventWatches.Update) -> EventPage {
      let known = positions.position(in: update.node)
      var next = positions
      next.advance(to: update.positions)
      return EventPage(
        events: update.events.filter { $0.position > known }, positions: next, missing: missing, oldest: nil)
    }
  }
}
