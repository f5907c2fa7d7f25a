import DequeModule
import EventLoop
import JobModel

/// The tickets of one executor and priority, sorted by position and without duplicates. The common operations,
/// appending and removing the first, take constant time.
struct TicketLane: Sendable {
  private var tickets = Deque<Backlog.Ticket>()

  var first: Backlog.Ticket? { tickets.first }
  var count: Int { tickets.count }
  var all: some Sequence<Backlog.Ticket> { tickets }

  func has(_ id: JobID, at position: Int64) -> Bool {
    let place = count(before: position)
    return place < tickets.count && tickets[place].id == id
  }

  /// Returns the first ticket that satisfies `isValid`.
  func first(where isValid: (Backlog.Ticket) -> Bool) -> Backlog.Ticket? { tickets.first(where: isValid) }

  mutating func removeFirst() { tickets.removeFirst() }

  /// Removes and returns the tickets after the first `count` that satisfy `isRemoved`.
  mutating func removeAll(after count: Int, where isRemoved: (Backlog.Ticket) -> Bool) -> [Backlog.Ticket] {
    let rest = Array(tickets.dropFirst(count))
    // A new deque also gives back the capacity.
    tickets = Deque(tickets.prefix(count) + rest.filter { !isRemoved($0) })
    return rest.filter(isRemoved)
  }

  /// Returns the number of tickets before `position`.
  func count(before position: Int64) -> Int { tickets.partitioningIndex { $0.position >= position } }

  /// Merges in tickets that are in order; one that is there already is not added again.
  mutating func merge(_ new: [Backlog.Ticket]) {
    guard let last = tickets.last, let first = new.first, last.position >= first.position else {
      return tickets.append(contentsOf: new)
    }
    // Inserting a few tickets is cheaper than rebuilding the lane.
    guard new.count >= 32 else {
      for ticket in new { insert(ticket) }
      return
    }
    var merged = Deque<Backlog.Ticket>(minimumCapacity: tickets.count + new.count)
    var rest = new[...]
    for ticket in tickets {
      while let next = rest.first, next.position < ticket.position { merged.append(rest.removeFirst()) }
      if rest.first == ticket { rest.removeFirst() }
      merged.append(ticket)
    }
    merged.append(contentsOf: rest)
    tickets = merged
  }

  /// Adds a ticket at its place, unless it is there.
  mutating func insert(_ ticket: Backlog.Ticket) {
    guard let last = tickets.last, last.position >= ticket.position else { return tickets.append(ticket) }
    let low = count(before: ticket.position)
    if tickets[low] != ticket { tickets.insert(ticket, at: low) }
  }
}
