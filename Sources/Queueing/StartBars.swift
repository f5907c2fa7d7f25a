import JobModel

/// Where a job is executed, as its queue's owner sees it.
package enum WorkSite: Hashable, Sendable {
  case owner
  case peer(NodeName)
  case worker(WorkerName)
}

/// Which sites must leave which jobs of a queue to others.
package struct StartBars: Equatable, Sendable {
  private var needs: [WorkSite: Set<Backlog.Needs>] = [:]
  private(set) var jobs: [JobID: Set<WorkSite>] = [:]
  /// Includes every site that has a bar.
  private(set) var sites: Set<WorkSite> = []

  package init() {}

  /// Keeps a kind of job from a site, whatever its shape.
  package mutating func bar(_ site: WorkSite, from executor: ExecutorName, features: JobFeatures) {
    needs[site, default: []].insert(Backlog.Needs(executor: executor, features: features))
    sites.insert(site)
  }

  /// Keeps a job from exactly these sites, whatever holds for its kind. An empty set undoes that.
  package mutating func bar(_ avoided: Set<WorkSite>, from job: JobID) {
    jobs[job] = avoided.isEmpty ? nil : avoided
    sites.formUnion(avoided)
  }

  func allow(_ site: WorkSite, _ wanted: Backlog.Needs) -> Bool {
    needs[site]?.contains(Backlog.Needs(executor: wanted.executor, features: wanted.features)) != true
  }

  func allow(_ site: WorkSite, _ lane: Backlog.Lane) -> Bool {
    lane.avoided.value?.barred.map { !$0.contains(site) } ?? allow(site, lane.needs)
  }
}

extension Backlog {
  /// The sites that must not take one job.
  struct AvoidedSites: Hashable, Sendable {
    /// From `StartBars`.
    let barred: Set<WorkSite>?
    /// These always pass the job, since there may be no site that takes it.
    let declined: Set<WorkSite>?
  }

  /// A site that asks for a job.
  struct Taker {
    var site = WorkSite.owner
    /// Whether it may pass a job that it is barred from. It may not with the queue's last free slot, or that job could
    /// wait forever, and a serial queue would lose its order.
    var mayPass = true
  }
}
