import JobModel

/// The jobs that cannot start for a common reason and are only in the store, although their sequence was read past them
/// (docs/internals/decisions/0022). While that reason holds, other jobs may pass the gap.
struct BacklogGaps: Sendable {
  typealias Ticket = Backlog.Ticket

  /// Jobs that can be held back together.
  enum Group: Hashable, Sendable {
    /// They share a limit, and wait while it is reached.
    case limit(KeyedLimits.Group)
    /// They have the same needs, and wait while no free slot or waiting worker meets them.
    case executor(Backlog.Needs)

    /// Returns the groups of a job, those of its limits first.
    static func all(of ticket: Ticket) -> [Group] { ticket.limitGroups.map(limit) + [.executor(ticket.needs)] }
  }

  /// The jobs of one sequence that are in the same group.
  struct Gap: Hashable, Sendable {
    let runner: RunnerName
    let priority: Int
    let group: Group

    init(_ ticket: Ticket, in group: Group) {
      (runner, priority, self.group) = (ticket.runner, ticket.priority, group)
    }
  }

  private struct Span {
    /// The position after which the gap's jobs are missing.
    var after: Int64
    /// The highest position of one that is missing.
    var last: Int64
    /// The groups to which all of them belong. Any of these may hold them back.
    var groups: [Group]
    /// What they need, as far as an offer could list it.
    var needs: Set<Backlog.Needs> = []
  }

  private var spans: [Gap: Span] = [:]

  var isEmpty: Bool { spans.isEmpty }

  func hasGap(of runner: RunnerName) -> Bool { spans.keys.contains { $0.runner == runner } }

  /// Returns the start of each gap whose groups all satisfy a condition.
  func horizons(where isIncluded: (Group) -> Bool) -> [BacklogWindow.Horizon] {
    spans.compactMap { gap, span in
      span.groups.allSatisfy(isIncluded) ? .init(runner: gap.runner, priority: gap.priority, position: span.after) : nil
    }
  }

  var hasShapes: Bool { spans.values.contains { $0.needs.contains { $0.shape != nil } } }

  /// Returns where the missing jobs of each lane begin at the earliest, unless a limit holds them back.
  func heads(isHeldBack: (KeyedLimits.Group) -> Bool) -> [Backlog.Head] {
    var heads: [Backlog.Head] = []
    for (gap, span) in spans {
      if span.groups.contains(where: { if case .limit(let group) = $0 { isHeldBack(group) } else { false } }) {
        continue
      }
      for needs in span.needs {
        heads.append(Backlog.Head(lane: Backlog.Lane(needs, priority: gap.priority), position: span.after + 1))
      }
    }
    return heads
  }

  /// Returns a gap in which a due job belongs, if any.
  func gap(of ticket: Ticket) -> Gap? {
    guard !isEmpty else { return nil }
    return Group.all(of: ticket).map { Gap(ticket, in: $0) }.first { ticket.position > spans[$0]?.after ?? .max }
  }

  /// Returns the gap of a job's executor in its sequence, wherever that gap begins.
  func executorGap(of ticket: Ticket) -> Gap? {
    let gap = Gap(ticket, in: .executor(ticket.needs))
    return spans[gap] == nil ? nil : gap
  }

  /// Records that a job is only in the store.
  mutating func add(_ ticket: Ticket, to gap: Gap) {
    let groups = Group.all(of: ticket)
    var span = spans.removeValue(forKey: gap) ?? Span(after: .max, last: .min, groups: groups)
    (span.after, span.last) = (min(span.after, ticket.position - 1), max(span.last, ticket.position))
    span.groups = span.groups.filter(groups.contains)
    if span.needs.count < SizeOffer.maximumSizes { span.needs.insert(ticket.needs) }
    spans[gap] = span
  }

  /// Records that a sequence was read from after `start` up to `end`.
  mutating func noteRead(of runner: RunnerName, priority: Int, after start: Int64, upTo end: Int64) {
    for (gap, span) in spans where gap.runner == runner && gap.priority == priority && span.after >= start {
      if span.last <= end { spans[gap] = nil } else { spans[gap]!.after = max(span.after, end) }
    }
  }

  mutating func remove(_ runner: RunnerName) { if !isEmpty { spans = spans.filter { $0.key.runner != runner } } }
}
