import HeapModule

/// A min-heap of the due times and start deadlines of waiting jobs. Entries stay when their job leaves the backlog, so
/// the caller of `take` must skip stale ones.
struct JobMoments: Sendable {
  struct Moment: Comparable, Sendable {
    let at: Timestamp
    let ticket: Backlog.Ticket
    /// `true` for a start deadline, `false` for the end of a delay.
    let isStartDeadline: Bool

    static func == (a: Moment, b: Moment) -> Bool { a.at == b.at }
    static func < (a: Moment, b: Moment) -> Bool { a.at < b.at }
  }

  private var moments = Heap<Moment>()

  /// The time of the earliest entry.
  var next: Timestamp? { moments.min?.at }

  mutating func add(_ ticket: Backlog.Ticket) {
    guard let timing = ticket.timing.value else { return }
    if let time = timing.notBefore { moments.insert(Moment(at: time, ticket: ticket, isStartDeadline: false)) }
    if let time = timing.startBefore { moments.insert(Moment(at: time, ticket: ticket, isStartDeadline: true)) }
  }

  /// Removes and returns the earliest entry if it is due.
  mutating func take(at now: Timestamp) -> Moment? {
    guard let next, next <= now else { return nil }
    return moments.removeMin()
  }
}
