import Cluster
import EventLoop
import Gossip
import Logging

/// Routes calls about jobs when all nodes share a store. Reads go to the store, and changes to the runner's owner.
///
/// If the owner is unreachable, this node writes a new job to the store itself, and the store notifies the owner.
package actor SharedRouting: NodeActor, JobRouting {
  package nonisolated let core: NodeCore
  private let shared: any ClusterStore
  private let placement: PlacementLoop
  private let router: Router
  private let jobs: LocalJobs
  /// Where leases were renewed, if not at their runner's owner.
  private var formerOwners = LocationCache()

  package init(
    _ core: NodeCore, _ shared: any ClusterStore, _ placement: PlacementLoop, _ router: Router,
    _ jobs: LocalJobs
  ) {
    self.core = core
    self.shared = shared
    self.placement = placement
    self.router = router
    self.jobs = jobs
  }

  package nonisolated var storeHasAllJobs: Bool { true }

  package func create(_ job: Job) async throws(SupervisorError) {
    do { try await router.askOwner(of: job.runner, waits: false) { try await $0.call(Calls.create, job) } } catch {
      guard error.isUnreachable else { throw error }
      try await storeForOwner(job, .created)
    }
  }

  package func submit(_ job: Job) async throws(SupervisorError) {
    // The owner has just failed to take the job. A client would give up while each of many waited for a link.
    if case let owner = try router.owner(of: job.runner), owner != node,
      await view.cluster?.linked.contains(owner.member) == false
    {
      return try await storeForOwner(job, .queued)
    }
    do throws(SupervisorError) {
      try await router.askOwner(of: job.runner, within: .seconds(3), waits: false) {
        for case let error? in try await router.submit([job], starts: true, at: $0) { throw error }
      }
    } catch {
      guard error.isUnreachable || error == .store(.fenced(job.id)) else { throw error }
      try await storeForOwner(job, .queued)
    }
  }

  /// Runs a job on its runner's owner. If the owner is unreachable or lost, enqueues the job in the store and waits for
  /// its result there. The owner may have stored it already; the job's id prevents a duplicate.
  package func run(_ job: Job) async throws(SupervisorError) -> JobResult {
    do {
      return try await router.askOwner(of: job.runner, within: nil, waits: false) { try await $0.call(Calls.run, job) }
    } catch {
      guard error.isUnreachable else { throw error }
    }
    try await storeForOwner(job, .queued)
    // Have the next owner adopt this runner before other orphans.
    await placement.prioritizeAdoption(of: job.runner)
    defer { placement.stopPrioritizingAdoption(of: job.runner) }
    return try await result(job.id, of: JobScope(runners: [job.runner]))
  }

  package func start(_ id: JobID, of scope: JobScope) async throws(SupervisorError) {
    do {
      try await askHolder(of: id, within: ClusterSystem.defaultLimit, waits: false) {
        try await $0.call(Calls.start, (id, of: scope))
      }
    } catch {
      guard error.isUnreachable else { throw error }
      let record = try await record(id, of: scope)
      guard record.job.steps == nil else { throw .closesRun }
      try await enqueue(record)
    }
  }

  package func askToRetry(_ id: JobID, of runner: RunnerName?, _ body: @Sendable (Peer) async throws -> Void)
    async throws(SupervisorError)
  {
    let runner = if let runner { runner } else { try await mappingStoreErrors(await shared.place(id)).runner }
    try await router.askOwner(of: runner, body)
  }

  package func summary(_ id: JobID) async throws(SupervisorError) -> JobSummary { try await jobs.summary(id) }

  package func record(_ id: JobID, of scope: JobScope) async throws(SupervisorError) -> JobRecord {
    let record = try await mappingStoreErrors(await shared.record(id))
    try scope.check(record.job)
    return record
  }

  package func details(_ id: JobID, of scope: JobScope) async throws(SupervisorError) -> JobDetails {
    let runner = try await mappingStoreErrors(await shared.place(id)).runner
    // Only the owner knows why the job waits. If it does not respond, the store has everything else.
    do {
      return try await router.askOwner(of: runner, within: .seconds(2), waits: false) {
        try await $0.call(Calls.details, (id, of: scope))
      }
    } catch {
      return try await jobs.details(id, of: scope)
    }
  }

  package func result(_ id: JobID, of scope: JobScope) async throws(SupervisorError) -> JobResult {
    try await jobs.result(id, of: scope)
  }

  package func askHolder<Value: Sendable>(
    of id: JobID, within limit: Duration?, _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    try await askHolder(of: id, within: limit, waits: true, body)
  }

  /// The store knows the node, but asking it costs a round trip. A node that lacks the lease changes nothing.
  package func askRecipient<Value: Sendable>(
    of lease: WorkLease, isRepeatable: Bool, _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    if await local.held.contains(lease.job) {
      do throws(SupervisorError) { return try await router.ask(node, "job \(lease.job)", body) } catch {
        guard error.awaitsHolder || error == .leaseOver(lease.job) else { throw error }
      }
    } else if isRepeatable, let owner = view.claim(of: lease.runner)?.ownerName, owner != node,
      view.isPresent(owner.member), let value = try? await router.ask(owner, "job \(lease.job)", body)
    {
      return value
    }
    return try await askRecipient(of: lease, body)
  }

  package func askRecipient<Value: Sendable>(of lease: WorkLease, _ body: @Sendable (Peer) async throws -> Value)
    async throws(SupervisorError) -> Value
  {
    try await askHolder(of: lease.job, within: ClusterSystem.defaultLimit, waits: true, avoidsSilentNodes: true, body)
  }

  package func renew(_ lease: WorkLease) async throws(SupervisorError) -> RenewalState {
    try await renew(lease, asking: view.claim(of: lease.runner)?.ownerName, within: ClusterSystem.defaultLimit)
  }

  package func renew(_ lease: WorkLease, grantedBy owner: NodeName, within limit: Duration)
    async throws(SupervisorError)
    -> RenewalState
  {
    try await renew(lease, asking: owner, within: limit)
  }

  /// Short enough that a client which waits 5 s still gets the recorded renewal that follows.
  private static var firstRenewalLimit: Duration { .seconds(3) }

  /// Asks the likely holder first, so that running jobs do not depend on the database. If it is unreachable, the
  /// database takes the renewal, so that they do not depend on the holder either.
  private func renew(_ lease: WorkLease, asking owner: NodeName?, within limit: Duration)
    async throws(SupervisorError) -> RenewalState
  {
    let isHere = await local.held.contains(lease.job)
    var hasResponded = false
    if let likely = isHere ? node : formerOwners[lease.job] ?? owner, view.isPresent(likely.member) {
      do throws(SupervisorError) {
        return try await router.ask(likely, within: min(limit, Self.firstRenewalLimit), "job \(lease.job)") {
          try await $0.call(Calls.renew, lease)
        }
      } catch {
        hasResponded = !error.isUnreachable
      }
    }
    if let state = await renewWithoutStore(lease, within: min(limit, Self.firstRenewalLimit)) { return state }
    if !hasResponded, await recordRenewal(of: lease) { return .active }
    do throws(SupervisorError) {
      let (holder, state) = try await askHolder(of: lease.job, within: limit, waits: view.silentLeases.nodes.isEmpty) {
        ($0.name, try await $0.call(Calls.renew, lease))
      }
      formerOwners[lease.job] = holder
      return state
    } catch {
      // A node that has replaced the silent process responds under its name, but must wait for the end of its lease.
      if await recordRenewal(of: lease) { return .active }
      throw error
    }
  }

  /// Only the database records where a lease has moved, so while that is down, all members are asked. They are spared
  /// once the runner's owner or the node lease is gone, when every renewal would ask in vain.
  private func renewWithoutStore(_ lease: WorkLease, within limit: Duration) async -> RenewalState? {
    guard await shared.unavailability() != nil, !core.lifecycle.isSuspended,
      let claim = view.claim(of: lease.runner), view.isPresent(claim.owner)
    else { return nil }
    let answers = await router.askMembers(within: limit) { ($0.name, try await $0.call(Calls.renew, lease)) }
    guard let (holder, state) = answers.values.first(where: { $0.1 != .lost }) else { return nil }
    formerOwners[lease.job] = holder
    return state
  }

  /// The store logs its own failures, and the lease's holder logs the owner's.
  private func recordRenewal(of lease: WorkLease) async -> Bool {
    (try? await shared.recordRenewal(of: lease)) == true
  }

  package func stop(_ id: JobID, of scope: JobScope) async throws(SupervisorError) {
    let stop: @Sendable (Peer) async throws -> Void = { try await $0.call(Calls.stop, (id, of: scope)) }
    do throws(SupervisorError) { return try await askHolder(of: id, within: nil, stop) } catch {
      guard error.deniesHolding,
        let row = try await mappingStoreErrors(await shared.runningRow(id)), let named = row.node
      else { throw error }
      // The node lacks a job whose row names it, and has not noticed yet. Its second denial is about this very row.
      do throws(SupervisorError) { return try await router.ask(named, within: nil, "job \(id)", stop) } catch {
        guard error.deniesHolding,
          try await router.ask(named, "job \(id)", { try await $0.call(Calls.leaseState, Int(row.session)) })
            != .unknown
        else { throw error }
      }
      try await mappingStoreErrors(await shared.disown([row]))
    }
    try await askHolder(of: id, within: nil, stop)
  }

  package func askStore<Value: Sendable>(
    of job: Job, _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    try await router.ask(node, "job \(job.id)", body)
  }

  package func askStore<Value: Sendable>(having id: JobID, _ body: @Sendable (Peer) async throws -> Value)
    async throws(SupervisorError) -> Value
  {
    try await router.ask(node, "job \(id)", body)
  }

  package func askStore<Value: Sendable>(
    ofFilesFor runner: RunnerName, within limit: Duration?, _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    _ = try router.owner(of: runner)
    return try await router.ask(node, "files", body)
  }

  package func askStores<Value: Sendable>(
    within limit: Duration, _ body: @escaping @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Router.Answers<Value> {
    Router.Answers(values: [try await router.ask(node, "jobs", body)])
  }

  package nonisolated func reader(of member: NodeName) -> NodeName { node }
  package nonisolated func batchesPerCall(ofNewJobs: Bool) -> Int { 8 }

  /// Counts the ended jobs of unavailable runners only. The status from a reachable owner already includes all of the
  /// runner's jobs, because the owner counts them in the shared store.
  package func addingJobsElsewhere(_ statuses: [RunnerStatus]) async -> [RunnerStatus] {
    let names = statuses.filter { $0.state == .unavailable }.map(\.name)
    guard router.isClustered, !names.isEmpty, let counts = try? await shared.endedJobs(of: names) else {
      return statuses
    }
    return statuses.map { $0.state == .unavailable ? $0.with(counts[$0.name] ?? EndedJobs()) : $0 }
  }

  package func forget(_ id: JobID) {}

  /// Calls the node that runs a job, or else its runner's owner. Calls this node if the job has
  /// ended or the runner has no owner.
  /// - Parameter waits: whether to wait for the runner's next owner when the present one cannot be reached.
  /// - Parameter avoidsSilentNodes: whether the runner's owner stands in for a node that has forfeited its runners.
  private func askHolder<Value: Sendable>(
    of id: JobID, within limit: Duration?, waits: Bool, avoidsSilentNodes: Bool = false,
    _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    var mayMove = false
    // The time counts from the first error, since a call may wait long before it finds that the job has moved.
    return try await router.retrying(until: nil) { () async throws(SupervisorError) -> Value in
      let place = try await mappingStoreErrors(await shared.place(id))
      let owner = view.claim(of: place.runner).map(\.ownerName)
      let holder = place.node.flatMap { avoidsSilentNodes && view.silentLeases.nodes.contains($0) ? nil : $0 }
      let target = place.status.isFinal ? node : holder ?? owner ?? node
      mayMove = router.isClustered && (owner != nil || target != node)
      guard view.isPresent(target.member) else {
        throw .nodeNotReached(target, "job \(id): runner \(place.runner) has no owner at present")
      }
      do throws(SupervisorError) { return try await router.ask(target, within: limit, "job \(id)", body) } catch {
        if target == owner { router.noteFailure(error, calling: place.runner) }
        throw error
      }
    } when: {
      mayMove && $0.awaitsHolder && (waits || !$0.isUnreachable)
    }
  }

  /// Writes a job to the shared store on behalf of its runner's owner.
  /// - Parameter status: `created` or `queued`.
  private func storeForOwner(_ job: Job, _ status: JobStatus) async throws(SupervisorError) {
    guard let claim = view.claim(of: job.runner) else { throw .runnerNotFound(job.runner) }
    try await local.check(job, queue: claim.queueName)
    try await local.callers.refuseExcess(job)
    let record = JobRecord(new: job, isQueued: status == .queued)
    let creation = try await local.uniqueKeys.unlessDuplicate(job) { () async throws(SupervisorError) in
      do throws(JobStoreError) { return try await self.shared.createForOwner(record) } catch .fenced {
        throw .runnerNotFound(job.runner)
      } catch { throw .store(error) }
    }
    guard case .existed(let present) = creation else {
      return core.logger.info(
        "wrote a job directly to the store, because the owner of its runner is unreachable",
        metadata: ["job": "\(job.id)", "runner": "\(job.runner)", "owner": "\(claim.owner.rawValue)"])
    }
    if status == .queued, present.status == .created { try await enqueue(present) }
  }

  /// Queues a created job for its owner. One that is queued or running stays as it is.
  private func enqueue(_ record: JobRecord) async throws(SupervisorError) {
    guard record.status == .created, record.job.takesKeyAtStart else { return try await enqueue(record.job.id) }
    try await local.uniqueKeys.unlessDuplicate(record.job, isRetry: true) { () async throws(SupervisorError) in
      try await self.enqueue(record.job.id)
    }
  }

  private func enqueue(_ id: JobID) async throws(SupervisorError) {
    do { _ = try await shared.enqueueForOwner(id) } catch {
      switch error {
      case .wrongState(_, .queued), .wrongState(_, .running): break
      case .fenced:
        throw .runnerNotFound(try await mappingStoreErrors(await shared.place(id).runner))
      default: throw .store(error)
      }
    }
  }
}
