import ExactText
import JobModel
import Queueing

/// Answers a query from the waiting jobs of one runner, as `JobStore.backlog` is documented to.
package func page(_ query: BacklogQuery, of waiting: [Backlog.Ticket], limit: Int) -> BacklogPage {
  var (page, found) = (BacklogPage(), [Backlog.Ticket]())
  func addJobs(after positions: [Int: Int64], delayedBefore time: Timestamp?) {
    let limit = BacklogPage.share(of: limit, among: positions.count)
    let due = waiting.filter { ticket in ticket.notBefore.flatMap { own in time.map { own < $0 } } ?? true }
    for (priority, position) in positions {
      let next = due.filter { !$0.isBlocked && $0.priority == priority && $0.position > position }.sorted {
        $0.position < $1.position
      }
      if next.count >= limit { page.ends[priority] = next[limit - 1].position }
      found += next.filter { $0.position <= page.ends[priority] ?? .max }
    }
  }
  func addDelayed(from time: Timestamp) {
    let next = waiting.filter { $0.notBefore.map { $0 >= time } ?? false }.sorted { $0.notBefore! < $1.notBefore! }
    if next.count > limit { page.delayedFrom = next[limit].notBefore }
    found += next.filter { ticket in page.delayedFrom.map { ticket.notBefore! < $0 } ?? true }
  }
  var expired: [Backlog.Ticket] = []
  let expiring = waiting.filter { $0.startBefore != nil }.sorted { $0.startBefore! < $1.startBefore! }
  switch query {
  case .first(let now):
    addDelayed(from: now + .milliseconds(1))
    addJobs(
      after: Dictionary(waiting.map { ($0.priority, .min) }, uniquingKeysWith: min),
      delayedBefore: now + .milliseconds(1))
    page.lastBlocked = waiting.filter(\.isBlocked).map(\.position).max()
    page.nextDeadline = expiring.first?.startBefore
  case .expired(let time):
    expired = Array(expiring.prefix(limit).filter { $0.startBefore! <= time })
    page.nextDeadline = expiring.dropFirst(expired.count).first?.startBefore
  case .next(let positions, let time): addJobs(after: positions, delayedBefore: time)
  case .delayed(let time): addDelayed(from: time)
  }
  page.jobs = (found.filter { !$0.isBlocked } + expired).map {
    WaitingJob(
      id: $0.id, runner: $0.runner, executor: $0.executor, position: $0.position, timing: $0.timing.value,
      callerID: $0.caller?.rawValue ?? "")
  }
  return page
}

extension BacklogPage {
  package init(_ query: BacklogQuery, of waiting: [Backlog.Ticket], limit: Int) {
    self = page(query, of: waiting, limit: limit)
  }
}

extension BlockedJobQuery {
  /// Answers the query from the waiting jobs of one runner, as `JobStore.blockedJobs` is documented to.
  package func answer(from waiting: [Backlog.Ticket], limit: Int) -> [WaitingJob] {
    func next(after position: Int64, where isMeant: (Backlog.Ticket) -> Bool) -> [WaitingJob] {
      let all = waiting.filter { $0.isBlocked && $0.position > position && isMeant($0) }
        .sorted { $0.position < $1.position }
      return all.filter { all.count < limit || $0.position <= all[limit - 1].position }.map {
        WaitingJob(id: $0.id, runner: $0.runner, executor: $0.executor, position: $0.position, timing: $0.timing.value)
      }
    }
    switch self {
    case .after(let position): return next(after: position) { _ in true }
    case .dependents(let positions):
      return positions.sorted { $0.key < $1.key }.flatMap { id, position in
        next(after: position) { $0.dependencies[0] == id }
      }
    }
  }
}

extension Backlog.Ticket {
  fileprivate var priority: Int { timing.value?.priority ?? 0 }
  fileprivate var isBlocked: Bool { timing.value?.isBlocked ?? false }
  fileprivate var notBefore: Timestamp? { timing.value?.notBefore }
  fileprivate var startBefore: Timestamp? { timing.value?.startBefore }
}
