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

  var jobs: [Entry] = []
  var bars = StartBars()
  /// See `Backlog.Taker`.
  var mayPass = true
  var reservation: NodeReservation.Choice?

  /// Keeps the jobs that a node may take, and the reservation if it is that node's.
  package func narrowed(to node: WorkNode) -> Candidates {
    var rest = self
    rest.jobs = jobs.filter {
      node.suits($0.head.lane.needs) && $0.head.lane.avoided.value?.declined?.contains(node.site) != true
    }
    if bars.sites.contains(node.site) {
      if !mayPass, let first = rest.jobs.first, !bars.allow(node.site, first.head.lane) { rest.jobs = [] }
      rest.jobs.removeAll { !bars.allow(node.site, $0.head.lane) }
    }
    if reservation?.site != node.site { rest.reservation = nil }
    return rest
  }

  package var offer: SizeOffer {
    var (offer, seen) = (SizeOffer(), Set<ResourceAmounts>())
    for job in jobs where offer.sizes.count < SizeOffer.maximumSizes {
      if seen.insert(job.size).inserted { offer.sizes.append(job.size) }
      if let reservation, job.head == reservation.head { offer.reserved = job.size }
    }
    return offer
  }

  package func room(for sizes: [ResourceAmounts]) -> Backlog.Room {
    let wanted = Set(sizes)
    return .only(wanted.isEmpty ? [] : Set(jobs.filter { wanted.contains($0.size) }.map(\.head.lane.needs)))
  }
}
