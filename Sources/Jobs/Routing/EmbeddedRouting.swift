import Cluster
import EventLoop
import Gossip

/// Routes calls about jobs when each node has its own store: a new job goes to its runner's owner, and an existing one
/// is searched for among all nodes.
package actor EmbeddedRouting: NodeActor, JobRouting {
  package nonisolated let core: NodeCore
  private let router: Router
  private let jobs: LocalJobs
  private let batches: SummaryBatches
  /// Where jobs of other nodes were found.
  private var locations = LocationCache()

  package init(_ core: NodeCore, _ router: Router, _ jobs: LocalJobs) {
    self.core = core
    self.router = router
    self.jobs = jobs
    batches = SummaryBatches(core.peers, tasks: core.tasks, on: core.loop)
  }

  package nonisolated var storeHasAllJobs: Bool { !router.isClustered }

  package func create(_ job: Job) async throws(SupervisorError) {
    guard router.isClustered else {
      _ = try router.owner(of: job.runner)
      return try await jobs.create(job)
    }
    try await router.askOwner(of: job.runner) { try await router.create(job, at: $0) }
    cacheLocation(of: job)
  }

  package func submit(_ job: Job) async throws(SupervisorError) {
    try await router.askOwner(of: job.runner) {
      for case let error? in try await router.submit([job], starts: true, at: $0) { throw error }
    }
    cacheLocation(of: job)
  }

  package func askRecipient<Value: Sendable>(
    of lease: WorkLease, isRepeatable: Bool, _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    try await askHolder(of: lease.job, body)
  }

  package func askRecipient<Value: Sendable>(of lease: WorkLease, _ body: @Sendable (Peer) async throws -> Value)
    async throws(SupervisorError) -> Value
  {
    try await askHolder(of: lease.job, body)
  }

  package func run(_ job: Job) async throws(SupervisorError) -> JobResult {
    do throws(SupervisorError) {
      // Fast path: this node owns the runner, so bypass the router. If the runner is just leaving this node, fall
      // through to the router, which finds its next owner.
      if try router.owner(of: job.runner) == node {
        do throws(SupervisorError) {
          locations[job.id] = nil
          return try await jobs.run(job)
        } catch {
          guard error.awaitsOwner(of: job.runner) else { throw error }
        }
      }
      let result = try await router.askOwner(of: job.runner, within: nil) { try await router.run(job, at: $0) }
      cacheLocation(of: job)
      return result
    } catch .store(.notFound) where router.isClustered {
      // The job is on a former owner, or moved to another owner during the wait.
      return try await result(ofMoved: job)
    }
  }

  /// Waits for a job that is not on its runner's owner, and follows it if it loses its id to a different job.
  private func result(ofMoved job: Job) async throws(SupervisorError) -> JobResult {
    let scope = JobScope(runners: [job.runner])
    let outcome = await Result.of { () async throws(SupervisorError) in try await self.result(job.id, of: scope) }
    guard !Task.isCancelled, let found = try? await details(job.id, of: .all).record.job, found != job else {
      return try outcome.get()
    }
    do throws(SupervisorError) { return try await result(job.derivedID, of: scope) } catch .store(.notFound) {
      // It was deleted, and its id was used again.
      throw .store(.notFound(job.id))
    }
  }

  package func start(_ id: JobID, of scope: JobScope) async throws(SupervisorError) {
    try await askHolder(of: id) { try await $0.call(Calls.start, (id, of: scope)) }
  }

  package func askToRetry(_ id: JobID, of runner: RunnerName?, _ body: @Sendable (Peer) async throws -> Void)
    async throws(SupervisorError)
  {
    try await askHolder(of: id, body)
  }

  package func summary(_ id: JobID) async throws(SupervisorError) -> JobSummary {
    guard router.isClustered else { return try await jobs.summary(id) }
    // Fast paths: the job is where it was last found, or in this node's store. `askHolder` handles all other cases.
    if let holder = locations[id] {
      do throws(SupervisorError) {
        if let summary = try await batches.summary(id, at: holder) { return summary }
      } catch .nodeNotReached(let gone, let reason) {
        let holder = try await find(id, whileUnreachable: gone, reason)
        if holder != node { locations[id] = holder }
      }
    } else if let summary = try? await jobs.summary(id) {
      return summary
    }
    return try await askHolder(of: id, within: ClusterSystem.defaultLimit, waits: false) {
      try await $0.call(Calls.summary, id)
    }
  }

  package func record(_ id: JobID, of scope: JobScope) async throws(SupervisorError) -> JobRecord {
    try await details(id, of: scope).record
  }

  package func details(_ id: JobID, of scope: JobScope) async throws(SupervisorError) -> JobDetails {
    try await askHolder(of: id) { try await $0.call(Calls.details, (id, of: scope)) }
  }

  package func result(_ id: JobID, of scope: JobScope) async throws(SupervisorError) -> JobResult {
    try await askHolder(of: id, within: nil, waits: true) { try await $0.call(Calls.result, (id, of: scope)) }
  }

  package func askHolder<Value: Sendable>(
    of id: JobID, within limit: Duration?, _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    try await askHolder(of: id, within: limit, waits: false, body)
  }

  package func renew(_ lease: WorkLease) async throws(SupervisorError) -> RenewalState {
    try await askHolder(of: lease.job) { try await $0.call(Calls.renew, lease) }
  }

  package func renew(_ lease: WorkLease, grantedBy owner: NodeName, within limit: Duration)
    async throws(SupervisorError)
    -> RenewalState
  {
    let renew: @Sendable (Peer) async throws -> RenewalState = { try await $0.call(Calls.renew, lease) }
    if view.isPresent(owner.member), let state = try? await router.ask(owner, within: limit, "job \(lease.job)", renew)
    {
      return state
    }
    return try await askHolder(of: lease.job, within: limit, renew)
  }

  package func stop(_ id: JobID, of scope: JobScope) async throws(SupervisorError) {
    try await askHolder(of: id, within: nil) { try await $0.call(Calls.stop, (id, of: scope)) }
  }

  package func askStore<Value: Sendable>(
    of job: Job, _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    try await router.askOwner(of: job.runner, waits: false, body)
  }

  package func askStore<Value: Sendable>(having id: JobID, _ body: @Sendable (Peer) async throws -> Value)
    async throws(SupervisorError) -> Value
  {
    try await askHolder(of: id, body)
  }

  package func askStore<Value: Sendable>(
    ofFilesFor runner: RunnerName, within limit: Duration?, _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    try await router.askOwner(of: runner, within: limit, body)
  }

  package func askStores<Value: Sendable>(
    within limit: Duration, _ body: @escaping @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Router.Answers<Value> {
    guard router.isClustered else { return Router.Answers(values: [try await router.ask(node, "jobs", body)]) }
    return await router.askMembers(within: limit, body)
  }

  package nonisolated func reader(of member: NodeName) -> NodeName { member }
  package nonisolated func batchesPerCall(ofNewJobs: Bool) -> Int { !router.isClustered ? 8 : ofNewJobs ? 4 : 1 }

  /// Counts the runners' ended jobs on nodes other than their owners. A job stays on the node where it ended, so all
  /// nodes are asked. A short timeout keeps an unresponsive node from holding up a status request.
  package func addingJobsElsewhere(_ statuses: [RunnerStatus]) async -> [RunnerStatus] {
    // A runner that never changed owner has no ended jobs elsewhere.
    let names = statuses.filter { $0.epoch > 1 || $0.state == .unavailable }.map(\.name)
    guard router.isClustered, !names.isEmpty else { return statuses }
    let answers = await router.askMembers(within: .seconds(1)) {
      try await $0.call(Calls.endedJobs, names)
    }
    let counts = Dictionary(
      answers.values.filter { $0.count == names.count }.flatMap { zip(names, $0) }, uniquingKeysWith: +)
    let asked = Set(names)
    return statuses.map { status in
      guard asked.contains(status.name) else { return status }
      var total = status.with(status.ended + (counts[status.name] ?? EndedJobs()))
      total.unreachable = answers.unreachable
      return total
    }
  }

  package func forget(_ id: JobID) { locations[id] = nil }

  // MARK: Looking for a job

  private func cacheLocation(of job: Job) {
    if router.isClustered, let owner = try? router.owner(of: job.runner) {
      locations[job.id] = owner == node ? nil : owner
    }
  }

  /// Calls the node that holds a job, following the job if it moves meanwhile.
  /// - Parameter waits: whether to wait for as long as the job is on its way to another node; otherwise 3 s at most.
  private func askHolder<Value: Sendable>(
    of id: JobID, within limit: Duration?, waits: Bool,
    _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    guard router.isClustered else { return try await router.ask(node, "job \(id)", body) }
    let deadline = ContinuousClock.now + Router.takeoverTime
    var holder = locations[id] ?? node
    var isSecondSearch = false
    let end = waits ? deadline + .seconds(Int32.max) : deadline
    while true {
      do throws(SupervisorError) {
        return try await router.retrying(until: end, pause: .milliseconds(50)) {
          () async throws(SupervisorError) -> Value in
          try await router.ask(holder, within: limit, "job \(id)", body)
        } when: { error in
          switch error {
          case .moving: true
          // The node that holds the job has just lost the job's runner, or does not host it yet.
          case .runnerNotFound(let name): view.claim(of: name) != nil && ContinuousClock.now < deadline
          default: false
          }
        }
      } catch .store(.notFound) {
        locations[id] = nil
        do throws(SupervisorError) {
          holder = try await find(id, besides: holder)
        } catch .store(.notFound) where !isSecondSearch {
          // The nodes answer at different times, so a search can miss a job in transfer: the receiver may have answered
          // before the job arrived, and the giver after it left. Search once more.
          isSecondSearch = true
          holder = node
        }
        if holder != node { locations[id] = holder }
      } catch .nodeNotReached(let gone, let reason) {
        holder = try await find(id, whileUnreachable: gone, reason)
      }
    }
  }

  /// Locates a job whose node cannot be reached, since that node may have transferred the job before it went away.
  /// - Throws: `ownerUnreachable` for that node if the search fails.
  private func find(
    _ id: JobID, whileUnreachable gone: NodeName, _ reason: String
  ) async throws(SupervisorError) -> NodeName {
    locations[id] = nil
    do throws(SupervisorError) { return try await find(id, besides: gone) } catch {
      // A forgotten node is not expected to return, so do not report it as unreachable.
      guard view.ownership.members[gone.member] != nil else { throw error }
      throw .ownerUnreachable([gone], reason)
    }
  }

  /// Locates a job by querying all other nodes concurrently. The first that has it wins.
  /// - Throws: `ownerUnreachable` when it may be on a node that cannot be asked.
  private func find(_ id: JobID, besides asked: NodeName) async throws(SupervisorError) -> NodeName {
    if asked != node, try await router.ask(node, "job \(id)", { try await $0.call(Calls.has, id) }) { return node }
    // Read the live and the absent members together. If a node returned between the two reads, it would be in neither
    // list, yet may have the job.
    let peers = view.ownership.peers.filter { $0 != asked }
    var missing = view.ownership.absent
    // Until it has joined, a node may not know the member that has the job.
    let isJoining = core.lifecycle.phase == .joining
    let holder = await withTaskGroup(of: (NodeName, Bool?).self) { group -> NodeName? in
      for peer in peers {
        group.addTask {
          let has = try? await self.router.ask(
            peer, within: .seconds(5), "job \(id)", { try await $0.call(Calls.has, id) })
          return (peer, has)
        }
      }
      for await (peer, has) in group {
        if has == true {
          group.cancelAll()
          return peer
        }
        if has == nil { missing.append(peer) }
      }
      return nil
    }
    if let holder { return holder }
    if missing.isEmpty { throw isJoining ? .joining : .store(.notFound(id)) }
    throw .ownerUnreachable(missing.sorted(), "no reachable node has job \(id)")
  }
}
