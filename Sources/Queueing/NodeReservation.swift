import JobModel

/// Picks the one node that keeps its resources for a queue's first waiting job, which smaller jobs could starve.
///
/// A job *leads* while it is the earliest one with a size that some node would start next if it were idle. It reserves once it
/// has led for `patience`. It keeps that right while higher priorities pass, unless they lead for as long.
struct NodeReservation: Sendable {
  struct Choice: Equatable, Sendable {
    let head: Backlog.Head
    let site: WorkSite
  }

  private(set) var choice: Choice?
  /// When each job has led first and last.
  private var leads: [Backlog.Head: (first: ContinuousClock.Instant, last: ContinuousClock.Instant)] = [:]
  /// The least that the chosen job has lacked. Only a node that lacks less takes over, so the moves come to an end.
  private var shortfall = Double.infinity

  var isIdle: Bool { leads.isEmpty }

  mutating func review(
    _ candidates: Candidates, on nodes: [(node: WorkNode, room: NodeRoom)], patience: Duration,
    at now: ContinuousClock.Instant
  ) {
    let lists = nodes.map { node, room in
      Array(candidates.jobs(for: node).filter { $0.size.fits(in: room.attainable) })
    }
    if let leader = lists.compactMap(\.first).filter({ !$0.size.isEmpty }).min(by: { $0.head.rank < $1.head.rank }) {
      leads[leader.head] = (leads[leader.head]?.first ?? now, now)
    }
    leads = leads.filter { head, lead in now < lead.last + patience && lists.joined().contains { $0.head == head } }
    let former = choice.take()
    guard let job = candidates.jobs.first(where: { leads[$0.head].map { $0.first + patience <= now } == true }) else {
      return
    }
    let sites = zip(nodes, lists).filter { $1.contains { $0.head == job.head } }
      .map { entry, _ in (site: entry.node.site, shortfall: entry.room.shortfall(for: job.size)) }
    if former?.head == job.head, let kept = sites.first(where: { $0.site == former?.site }) {
      (choice, shortfall) = (former, min(shortfall, kept.shortfall))
    }
    for other in sites where choice == nil || other.shortfall < shortfall {
      (choice, shortfall) = (Choice(head: job.head, site: other.site), other.shortfall)
    }
  }
}
