import DequeModule
import EventLoop
import JobModel

/// Keeps nodes and starts for the first jobs of a queue, which smaller jobs could starve. A value without clock or I/O.
///
/// A job with a size *leads* while some node would start it next if it were idle. If that node lacks a named resource for
/// it, the next job that needs none leads too. Each `Leader` reserves one node.
package struct Reservations: Sendable {
  /// A job that has led for long, while its reservation kept others from free resources.
  package struct StarvingJob: Sendable {
    /// `nil` if the job is only in the store.
    package let id: JobID?
    package let needs: Backlog.Needs
    package let size: ResourceAmounts
    package let site: WorkSite?
  }

  /// The queue's cluster runners.
  typealias Runners = [RunnerName: SizeLimits]

  /// In queue order.
  private var leaders: [Leader] = []
  /// The runner in whose offers the nodes find their reservations.
  package private(set) var runner: RunnerName?
  /// The runners that have started a job since the last review.
  private var active: Set<RunnerName> = []
  /// The job that later ones had to leave the last start at the last review.
  private var keptFor: Backlog.Head?

  // MARK: Queries

  package var hasLeaders: Bool { !leaders.isEmpty }
  var keepsStart: Bool { leaders.contains { $0.keepsStart } }

  package func reserves(_ site: WorkSite) -> Bool { leaders.contains { $0.site == site } }

  /// Returns the node that is reserved for a job, or else for the queue's first job that has one.
  package func reservation(seenBy record: JobRecord) -> (site: WorkSite, isOwn: Bool)? {
    if let own = leaders.first(where: { $0.ticket?.id == record.job.id })?.site { return (own, true) }
    return leaders.first { $0.site != nil }.map { ($0.site!, $0.ticket == nil && $0.head.position == record.position) }
  }

  /// Whether a job must leave the next start to an earlier one.
  package func keepsStart(from record: JobRecord) -> Bool {
    keptFor.map { $0.rank < (-(record.job.options?.priority ?? 0), record.position ?? 0) } ?? false
  }

  package func starvingJob(after time: Duration) -> StarvingJob? {
    leaders.first { $0.hasDelayedOthers && $0.timeInLine >= time }.map {
      StarvingJob(id: $0.ticket?.id, needs: $0.head.lane.needs, size: $0.size, site: $0.site)
    }
  }

  /// Returns the jobs among which a runner's next start is chosen, with the reservations.
  func candidates(for name: RunnerName, of runners: Runners, in backlog: inout Backlog, at now: ContinuousClock.Instant)
    -> Candidates
  {
    var found = backlog.candidates(for: name, at: now) { runners[$0.runner ?? name]?.size(of: $0.shape) }
    if leaders.isEmpty { return found }
    if let kept = keeper(among: found, of: name, runners, in: backlog, at: now) {
      found.heads = Deque(found.heads.prefix { $0.rank <= kept.rank })
    }
    for leader in leaders where name == runner {
      guard let site = leader.site, backlog.waiting.isWaiting(leader.head, leader.ticket) else { continue }
      found.reservations.append((leader.head, site))
    }
    return found
  }

  /// Returns the job that gets a runner's next start, because the limits of the queue's runners allow no other.
  private func keeper(
    among jobs: Candidates, of name: RunnerName, _ runners: Runners, in backlog: Backlog,
    at now: ContinuousClock.Instant
  ) -> Backlog.Head? {
    guard let first = leaders.first(where: { $0.keepsStart && jobs.heads.has($0.head) }),
      backlog.hasOneStartLeft(for: name, at: now),
      !runners.keys.contains(where: { $0 != name && backlog.hasRoom(for: $0, at: now) })
    else { return nil }
    return first.head
  }

  // MARK: Reviews

  /// A runner at its limit may have a free slot only between two reviews.
  mutating func noteStart(by runner: RunnerName) { active.insert(runner) }

  /// Decides which nodes and starts are kept for which jobs.
  /// - Parameters:
  ///   - delay: how long a job leads before it reserves, and its first patience with a node.
  ///   - nodes: the nodes that execute a runner's jobs.
  /// - Returns: whether the offers may have changed.
  mutating func review(
    _ backlog: inout Backlog, of runners: Runners, delay: Duration, at now: ContinuousClock.Instant,
    on nodes: (RunnerName) -> [ReservableNode]
  ) -> Bool {
    let before = decisions
    let (started, readmitted) = (exchange(&active, with: []), backlog.waiting.ready.takeReadmitted())
    let open = runners.keys.filter { backlog.takesJobs($0) }.sorted {
      ($0 == runner ? 0 : 1, $0) < ($1 == runner ? 0 : 1, $1)
    }
    let unblocked = open.first { backlog.hasRoom(for: $0, at: now) } ?? open.first(where: started.contains)
    runner = unblocked ?? open.first
    if let name = runner {
      var line = backlog.candidates(for: name, evenAtLimit: unblocked != nil, at: now) {
        runners[$0.runner ?? name]?.size(of: $0.shape)
      }
      line.mayPass = true
      for head in readmitted.keys where unblocked != nil && !line.heads.has(head) { line.heads.insertInOrder(head) }
      let nodes = nodes(name)
      leaders.removeAll { !backlog.waiting.isWaiting($0.head, $0.ticket) }
      findLeaders(in: line, on: nodes, delay: delay, at: now) { readmitted[$0] ?? backlog.waiting.ready.ticket(at: $0) }
      assign(nodes, in: line, at: now)
      keptFor = keeper(among: line, of: name, runners, in: backlog, at: now)
    } else {
      (leaders, keptFor) = ([], nil)
    }
    let hasReadmitted = backlog.waiting.ready.keepLastStarts(
      for: leaders.filter(\.keepsStart).compactMap(\.ticket), at: now)
    return hasReadmitted || decisions != before
  }

  private struct Decision: Equatable {
    let head: Backlog.Head
    let runner: RunnerName?
    let site: WorkSite?
    let keepsStart: Bool
  }

  private var decisions: [Decision] {
    leaders.filter { $0.site != nil || $0.keepsStart }.map {
      Decision(head: $0.head, runner: runner, site: $0.site, keepsStart: $0.keepsStart)
    }
  }

  /// - Parameter line: the jobs that no limit has blocked since the last review.
  private mutating func findLeaders(
    in line: Candidates, on nodes: [ReservableNode], delay: Duration, at now: ContinuousClock.Instant,
    ticket: (Backlog.Head) -> Backlog.Ticket?
  ) {
    var firsts: [Backlog.Head: Candidates.Entry] = [:]
    for node in nodes {
      let jobs = line.jobs(for: node.node).lazy.filter { $0.size.fits(in: node.room.attainable) }
      guard let first = jobs.first(where: { _ in true }) else { continue }
      let next = node.room.lacksNamed(for: first.size) ? jobs.first { $0.size.named.isEmpty } : nil
      for case let job? in [first, next] where !job.size.isEmpty { firsts[job.head] = job }
    }
    for index in leaders.indices where line.heads.has(leaders[index].head) {
      let job = firsts.removeValue(forKey: leaders[index].head)
      if let job { leaders[index].size = job.size }
      leaders[index].noteInLine(isFirst: job != nil, at: now)
    }
    leaders.removeAll { $0.isDisplaced(at: now) }
    leaders += firsts.values.map { Leader($0, ticket: ticket($0.head), delay: delay, at: now) }
    leaders.sort { $0.head.rank < $1.head.rank }
  }

  /// Lets the leaders choose in queue order. A node serves one, or one with named resources and a later one without.
  private mutating func assign(_ nodes: [ReservableNode], in line: Candidates, at now: ContinuousClock.Instant) {
    var earlier: [WorkSite: ResourceAmounts] = [:]
    for index in leaders.indices {
      let (head, size) = (leaders[index].head, leaders[index].size)
      let suitable = nodes.filter { node in
        line.allows(node.node, head) && size.fits(in: node.room.attainable)
          && earlier[node.node.site].map { !$0.named.isEmpty && size.named.isEmpty } != false
      }
      leaders[index].reserve(among: suitable, at: now)
      guard let node = suitable.first(where: { $0.node.site == leaders[index].site }) else { continue }
      earlier[node.node.site] = size
      if !leaders[index].hasDelayedOthers {
        leaders[index].hasDelayedOthers = delays(line, for: leaders[index], on: node)
      }
    }
  }

  /// Whether a later job would fit on a node, and take some of what a leader waits for there.
  private func delays(_ line: Candidates, for leader: Leader, on node: ReservableNode) -> Bool {
    let all = leader.size.exceeding(node.room.free)
    let awaited = (all.named.isEmpty ? all : all.named).names
    return line.jobs(for: node.node).contains { job in
      var size = job.size
      if size.milliCPUs == 0 { size[ResourceAmounts.cpus] = ResourceAmounts.oneCPU }
      return job.head.rank > leader.head.rank && size.fits(in: node.room.free) && awaited.contains { size[$0] > 0 }
    }
  }
}
