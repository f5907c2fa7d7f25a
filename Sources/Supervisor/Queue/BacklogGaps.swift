/// The jobs that a limit holds back and that are only in the store, although their sequence was read past them
/// (docs/decisions/0022). None of them could start while that limit is reached, so other jobs may then pass the gap.
struct BacklogGaps: Sendable {
  typealias Ticket = Backlog.Ticket

  /// The jobs of one sequence that have the same limit.
  struct Gap: Hashable, Sendable {
    let runner: RunnerName
    let priority: Int
    let group: KeyedLimits.Group

    init(_ ticket: Ticket, in group: KeyedLimits.Group) {
      (runner, priority, self.group) = (ticket.runner, ticket.priority, group)
    }
  }

  private struct Span {
    /// The position after which the gap's jobs are missing.
    var after: Int64
    /// The highest position of one that is missing.
    var last: Int64
    /// The groups to which all of them belong. The limit of any of these holds them back.
    var groups: [KeyedLimits.Group]
  }

  private var spans: [Gap: Span] = [:]

  var isEmpty: Bool { spans.isEmpty }

  func hasGap(of runner: RunnerName) -> Bool { spans.keys.contains { $0.runner == runner } }

  /// Returns the start of each gap whose groups all satisfy a condition.
  func horizons(where isIncluded: (KeyedLimits.Group) -> Bool) -> [BacklogWindow.Horizon] {
    spans.compactMap { gap, span in
      span.groups.allSatisfy(isIncluded) ? .init(runner: gap.runner, priority: gap.priority, position: span.after) : nil
    }
  }

  /// Returns a gap in which a due job belongs, if any.
  func gap(of ticket: Ticket) -> Gap? {
    guard !isEmpty else { return nil }
    return ticket.limitGroups.map { Gap(ticket, in: $0) }.first { ticket.position > spans[$0]?.after ?? .max }
  }

  /// Records that a job is only in the store.
  mutating func add(_ ticket: Ticket, to gap: Gap) {
    let groups = ticket.limitGroups
    let span = spans[gap] ?? Span(after: .max, last: .min, groups: groups)
    spans[gap] = Span(
      after: min(span.after, ticket.position - 1), last: max(span.last, ticket.position),
      groups: span.groups.filter(groups.contains))
  }

  /// Records that a sequence was read from after `start` up to `end`.
  mutating func noteRead(of runner: RunnerName, priority: Int, after start: Int64, upTo end: Int64) {
    for (gap, span) in spans where gap.runner == runner && gap.priority == priority && span.after >= start {
      if span.last <= end { spans[gap] = nil } else { spans[gap]!.after = max(span.after, end) }
    }
  }

  mutating func remove(_ runner: RunnerName) { if !isEmpty { spans = spans.filter { $0.key.runner != runner } } }
}
