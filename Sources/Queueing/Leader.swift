import JobModel

/// A node that can keep its resources for a job.
package struct ReservableNode: Sendable {
  package let node: WorkNode
  package let room: NodeRoom

  package init(_ node: WorkNode, room: NodeRoom) { (self.node, self.room) = (node, room) }
}

/// A job that is or was first in line for a node, and the rule for which node it reserves.
///
/// The nodes take turns. A turn lasts while the node comes closer to having room within each `patience`.
struct Leader: Sendable {
  private struct Turn {
    let site: WorkSite
    /// The least that the job has lacked there. Only a node that lacks less takes over, so the moves come to an end.
    let shortfall: Double
    let end: ContinuousClock.Instant
    var hasProgressed = false
  }

  let head: Backlog.Head
  /// `nil` if the job is only in the store.
  let ticket: Backlog.Ticket?
  var size: ResourceAmounts
  /// The node that it reserves.
  private(set) var site: WorkSite?
  /// Whether later jobs must leave it the last start that a limit allows.
  private(set) var keepsStart = false
  /// Whether its reservation has ever kept a later job from resources that were free.
  var hasDelayedOthers = false

  /// How long it leads before it reserves, and how long it may be blocked or displaced.
  private let delay: Duration
  private let since: ContinuousClock.Instant
  /// When no limit last blocked it.
  private var lastInLine: ContinuousClock.Instant
  private var displacedSince: ContinuousClock.Instant?
  private var patience: Duration
  private var turn: Turn?
  /// The nodes that have had their turn in this round.
  private var tried: Set<WorkSite> = []
  /// Whether a limit has cost it its node. It then needs a start before it has room, or it would never get both.
  private var wasReleased = false
  /// After a turn in which it kept a start in vain, the others get all starts for as long.
  private var mayKeepStartFrom: ContinuousClock.Instant

  init(_ job: Candidates.Entry, ticket: Backlog.Ticket?, delay: Duration, at now: ContinuousClock.Instant) {
    (head, size, self.ticket) = (job.head, job.size, ticket)
    (self.delay, patience) = (delay, delay)
    (since, lastInLine, mayKeepStartFrom) = (now, now, now)
  }

  /// The time from its first to its latest review in line.
  var timeInLine: Duration { lastInLine - since }

  /// Notes that no limit has blocked the job since the last review.
  mutating func noteInLine(isFirst: Bool, at now: ContinuousClock.Instant) {
    lastInLine = now
    displacedSince = isFirst ? nil : displacedSince ?? now
  }

  /// Whether others have been ahead for so long that its reservation would only keep other queues from the node.
  func isDisplaced(at now: ContinuousClock.Instant) -> Bool { displacedSince.map { $0 + delay <= now } ?? false }

  /// Decides what it reserves until the next review.
  /// - Parameter nodes: those that could run the job, and that no earlier job has reserved.
  mutating func reserve(among nodes: [ReservableNode], at now: ContinuousClock.Instant) {
    guard since + delay <= now else { return }
    let isReleased = lastInLine + delay <= now
    if isReleased { (turn, wasReleased) = (nil, true) }
    continueTurn(among: nodes, at: now)
    if nodes.allSatisfy({ tried.contains($0.node.site) }) { tried = [] }
    for other in nodes where !tried.contains(other.node.site) {
      let shortfall = other.room.shortfall(for: size)
      if shortfall < turn?.shortfall ?? .infinity {
        turn = Turn(site: other.node.site, shortfall: shortfall, end: now + patience)
      }
    }
    site = isReleased ? nil : turn?.site
    keepsStart = false
    guard let room = room(among: nodes), mayKeepStartFrom <= now else { return }
    keepsStart = size.fits(in: room.free) || wasReleased && !room.lacksNamed(for: size)
  }

  private func room(among nodes: [ReservableNode]) -> NodeRoom? { nodes.first { $0.node.site == turn?.site }?.room }

  /// Extends the turn if its node has made progress, and ends it when its time is up.
  private mutating func continueTurn(among nodes: [ReservableNode], at now: ContinuousClock.Instant) {
    guard let current = turn.take(), let room = nodes.first(where: { $0.node.site == current.site })?.room else {
      return
    }
    let shortfall = room.shortfall(for: size)
    if shortfall < current.shortfall {
      turn = Turn(site: current.site, shortfall: shortfall, end: now + patience, hasProgressed: true)
    } else if now < current.end || lastInLine < now {
      turn = current
    } else {
      tried.insert(current.site)
      let isRoundOver = nodes.allSatisfy { tried.contains($0.node.site) }
      if isRoundOver { tried = [current.site] }
      // Where some jobs have ended in time, the rest are probably long, and more patience would not have helped.
      if isRoundOver || !current.hasProgressed { patience *= 2 }
      if keepsStart { mayKeepStartFrom = now + patience }
      wasReleased = false
    }
  }
}
