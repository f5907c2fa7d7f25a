import HeapModule
import JobModel

/// A min-heap of the due times and start deadlines of waiting jobs. Entries stay when their job leaves the backlog, so
/// the caller of `take` must skip stale ones.
struct JobDeadlines: Sendable {
  struct Deadline: Comparable, Hashable, Sendable {
    let at: Timestamp
    let ticket: Backlog.Ticket
    /// `true` for a start deadline, `false` for the end of a delay.
    let isStartDeadline: Bool

    static func < (a: Deadline, b: Deadline) -> Bool { a.at < b.at }
  }

  private var deadlines = Heap<Deadline>()

  var count: Int { deadlines.count }
  /// The time of the earliest entry.
  var next: Timestamp? { deadlines.min?.at }

  mutating func add(_ ticket: Backlog.Ticket) {
    guard let timing = ticket.timing.value else { return }
    if let time = timing.notBefore { deadlines.insert(Deadline(at: time, ticket: ticket, isStartDeadline: false)) }
    if let time = timing.startBefore { deadlines.insert(Deadline(at: time, ticket: ticket, isStartDeadline: true)) }
  }

  /// Returns the entries that satisfy `isCurrent`, without duplicates.
  func filter(_ isCurrent: (Deadline) -> Bool) -> JobDeadlines {
    var current = JobDeadlines()
    current.deadlines = Heap(Set(deadlines.unordered.filter(isCurrent)))
    return current
  }

  /// Removes and returns the earliest entry if it is due.
  mutating func take(at now: Timestamp) -> Deadline? {
    guard let next, next <= now else { return nil }
    return deadlines.removeMin()
  }
}
