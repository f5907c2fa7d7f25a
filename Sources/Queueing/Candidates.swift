import DequeModule
import JobModel

/// A node that executes the jobs of a cluster runner, as the runner's owner sees it.
package struct WorkNode: Sendable {
  package let site: WorkSite
  let executors: Set<ExecutorName>
  /// Includes all its resources.
  package let labels: NodeLabels

  package init(_ site: WorkSite, executors: Set<ExecutorName>, labels: NodeLabels) {
    (self.site, self.executors, self.labels) = (site, executors, labels)
  }

  /// Whether it could execute a job when it is idle.
  package func suits(_ needs: Backlog.Needs) -> Bool {
    needs.shape?.isMet(by: labels) != false && executors.contains(needs.executor)
  }
}

/// The first job of each lane that a cluster runner could start, in queue order.
package struct Candidates: Sendable {
  struct Entry: Sendable {
    let head: Backlog.Head
    let size: ResourceAmounts
  }

  var heads = Deque<Backlog.Head>()
  /// What a job holds on its node; `nil` if the runner cannot start it.
  var size: @Sendable (Backlog.Head) -> ResourceAmounts? = { _ in nil }
  var bars = StartBars()
  /// See `Backlog.Taker`.
  var mayPass = true
  /// In queue order. A job that a limit blocks for a moment keeps its node, although it is not among the `heads`.
  var reservations: [(head: Backlog.Head, site: WorkSite)] = []

  /// Lazy, since a start needs only the first few of what may be thousands.
  var jobs: some Sequence<Entry> { heads.lazy.compactMap { head in size(head).map { Entry(head: head, size: $0) } } }

  /// The jobs that a node may take.
  func jobs(for node: WorkNode) -> some Sequence<Entry> {
    let suitable = jobs.lazy.filter {
      node.suits($0.head.lane.needs) && $0.head.lane.avoided.value?.declined?.contains(node.site) != true
    }
    let isBarred = bars.sites.contains(node.site)
    let isBlocked =
      isBarred && !mayPass && suitable.first { _ in true }.map { !bars.allow(node.site, $0.head.lane) } == true
    return suitable.prefix(isBlocked ? 0 : .max).lazy.filter { !isBarred || bars.allow(node.site, $0.head.lane) }
  }

  /// Whether a node could take a job when it is idle.
  func allows(_ node: WorkNode, _ head: Backlog.Head) -> Bool {
    node.suits(head.lane.needs) && head.lane.avoided.value?.declined?.contains(node.site) != true
      && bars.allow(node.site, head.lane)
  }

  /// Keeps the first jobs that a node may take, and its reservation.
  package func narrowed(to node: WorkNode) -> OfferedJobs {
    var (all, reserved) = (self, Backlog.Head?.none)
    for (head, site) in reservations where site == node.site {
      if !heads.has(head) { all.heads.insertInOrder(head) }
      // An offer names the later of two. The node infers the earlier one (`Allocator.reserve`).
      reserved = head
    }
    return OfferedJobs(all.jobs(for: node), reserved: reserved)
  }
}

/// The first jobs for a node, up to the number of sizes that an offer holds.
package struct OfferedJobs: Sendable {
  private var jobs: [Candidates.Entry] = []
  package private(set) var offer = SizeOffer()

  init(_ candidates: some Sequence<Candidates.Entry>, reserved: Backlog.Head? = nil) {
    var seen = Set<ResourceAmounts>()
    for job in candidates {
      if seen.insert(job.size).inserted {
        if offer.sizes.count == SizeOffer.maximumSizes { break }
        offer.sizes.append(job.size)
      }
      if job.head == reserved { offer.reserved = job.size }
      jobs.append(job)
    }
  }

  package func room(for sizes: [ResourceAmounts]) -> Backlog.Room {
    let wanted = Set(sizes)
    return .only(wanted.isEmpty ? [] : Set(jobs.lazy.filter { wanted.contains($0.size) }.map(\.head.lane.needs)))
  }
}
