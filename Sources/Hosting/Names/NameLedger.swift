import DequeModule
import JobModel

/// One node's part in keeping ids and unique keys exclusive among per-node stores, as a value without clock, disk or
/// socket. `NameReservations` does the I/O, and docs/internals/job-ids.md has the reasoning.
///
///     creator                                 each peer
///     reserve
///     ask, with the peer's last mark  ---->   contest; look at staged jobs, then stored ones, then `departed`
///     confirm                         <----   the obstacles, and a new mark
///     write, release
struct NameLedger: Sendable {
  /// Identifies a reservation.
  struct Ticket: Hashable, Sendable {
    fileprivate let number: UInt64
  }

  /// A point in the sequence of jobs that have left one process.
  struct Mark: Hashable, Sendable {
    let process: UInt64
    var departures: UInt64 = 0
  }

  private enum Phase {
    case asking
    /// The replies may be out of date, so the peers must be asked again.
    case overtaken
    case writing
  }

  private let node: NodeName
  private let departureCapacity: Int
  private(set) var mark: Mark
  private var lastTicket: UInt64 = 0
  private var reservations: [Ticket: (names: [ExclusiveName], phase: Phase)] = [:]
  /// Reservations of one node do not exclude each other; its store and `UniqueKeys` decide between them.
  private var tickets: [ExclusiveName: [Ticket]] = [:]
  /// The names of the jobs that left most recently, oldest first.
  private var departures: Deque<[ExclusiveName]> = []

  /// - Parameters:
  ///   - process: differs between the runs of a node.
  ///   - departureCapacity: far more jobs than can leave during one round trip.
  init(node: NodeName, process: UInt64, departureCapacity: Int = 4096) {
    self.node = node
    self.departureCapacity = departureCapacity
    mark = Mark(process: process)
  }

  var hasReservations: Bool { !reservations.isEmpty }

  /// The names that are pending.
  var reserved: [ExclusiveName] { Array(tickets.keys) }

  // MARK: The creator

  /// Notes names as pending. Ask the peers afterwards.
  mutating func reserve(_ names: [ExclusiveName]) -> Ticket {
    lastTicket += 1
    let ticket = Ticket(number: lastTicket)
    reservations[ticket] = (names, .asking)
    for name in names { tickets[name, default: []].append(ticket) }
    return ticket
  }

  /// Discards the replies so far. Ask the peers again afterwards.
  mutating func restart(_ ticket: Ticket) { reservations[ticket]?.phase = .asking }

  /// Returns whether the peers' replies still hold. If so, they hold until `release`.
  mutating func confirm(_ ticket: Ticket) -> Bool {
    guard reservations[ticket]?.phase == .asking else { return false }
    reservations[ticket]?.phase = .writing
    return true
  }

  /// Ends a reservation, once its write is committed or has failed.
  mutating func release(_ ticket: Ticket) {
    for name in reservations.removeValue(forKey: ticket)?.names ?? [] {
      guard let all = tickets.removeValue(forKey: name), all.contains(where: { $0 != ticket }) else { continue }
      tickets[name] = all.filter { $0 != ticket }
    }
  }

  // MARK: The peer

  /// Decides between this node's reservations and another node's. A write in progress wins; otherwise the node with
  /// the smaller name does.
  /// - Returns: whether `asker` may go ahead.
  mutating func contest(_ names: [ExclusiveName], by asker: NodeName) -> Bool {
    let rivals = names.flatMap { tickets[$0] ?? [] }
    return rivals.isEmpty || asker < node && overtake(rivals)
  }

  /// Notes that a job is about to be deleted here because another node has stored or staged it.
  /// - Parameter own: the reservation under which the job leaves, if any.
  /// - Returns: `false` if the job must stay for now, because a write relies on finding it in this store.
  mutating func depart(_ names: [ExclusiveName], under own: Ticket? = nil) -> Bool {
    guard overtake(names.flatMap { tickets[$0] ?? [] }.filter { $0 != own }) else { return false }
    mark.departures += 1
    departures.append(names)
    if departures.count > departureCapacity { departures.removeFirst() }
    return true
  }

  /// Returns the names that have left since an earlier `mark`, or `nil` if that is no longer known.
  func departed(since earlier: Mark?) -> Set<ExclusiveName>? {
    guard let earlier, earlier.process == mark.process, earlier.departures <= mark.departures,
      mark.departures - earlier.departures <= departures.count
    else { return nil }
    return Set(departures.suffix(Int(mark.departures - earlier.departures)).joined())
  }

  /// Makes reservations ask again; returns `false` if it is too late for one of them.
  private mutating func overtake(_ rivals: [Ticket]) -> Bool {
    if rivals.contains(where: { reservations[$0]?.phase == .writing }) { return false }
    for ticket in rivals { reservations[ticket]?.phase = .overtaken }
    return true
  }
}
