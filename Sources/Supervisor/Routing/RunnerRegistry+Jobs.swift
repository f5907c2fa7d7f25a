// Routes job calls: a new job goes to its runner's owner; a call about an existing job goes to the node that holds it.

extension RunnerRegistry {
  /// Stores a job without enqueuing it. Repeating the call with an identical job has no effect.
  public func create(_ job: Job) async throws(SupervisorError) {
    try requireOpen()
    try await refuseCycle(job)
    if let shared = context.shared {
      return try await reaching { () async throws(SupervisorError) in
        try await askOwner(of: job.runner, waits: false) { try await $0.create(job) }
      } else: { () async throws(SupervisorError) in
        try await keep(job, .created, in: shared)
      }
    }
    try await askOwner(of: job.runner) { try await $0.create(job) }
    remember(job)
  }

  /// Creates and enqueues a job, then waits for its result.
  public func run(_ job: Job) async throws(SupervisorError) -> JobResult {
    try requireOpen()
    try await refuseCycle(job)
    if let shared = context.shared { return try await run(job, shared) }
    do throws(SupervisorError) {
      let result = try await askOwner(of: job.runner, within: nil) { try await $0.run(job) }
      remember(job)
      return result
    } catch .store(.notFound) where isClustered {
      // The job moved to another owner during the wait.
      return try await result(job.id, of: JobScope(runners: [job.runner]))
    }
  }

  /// Runs a job with a shared store. The job survives its node, and its id makes resubmission idempotent.
  private func run(_ job: Job, _ shared: any SharedJobStore) async throws(SupervisorError) -> JobResult {
    try await reaching { () async throws(SupervisorError) in
      try await askOwner(of: job.runner, within: nil, waits: false) { try await $0.run(job) }
    } else: { () async throws(SupervisorError) in
      try await keep(job, .queued, in: shared)
      // Have the next owner adopt this runner first.
      want(job.runner)
      defer { wanted[job.runner] = nil }
      return try await result(job.id, of: JobScope(runners: [job.runner]))
    }
  }

  private func remember(_ job: Job) {
    if isClustered, context.shared == nil, let owner = try? owner(of: job.runner) {
      locations[job.id] = owner == node ? nil : owner
    }
  }

  /// Enqueues a created job. Has no effect if it is already queued or running.
  public func start(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) {
    try requireOpen()
    guard let shared = context.shared else { return try await askHolder(of: id) { try await $0.start(id, of: scope) } }
    try await reaching { () async throws(SupervisorError) in
      try await askPlace(of: id, within: .seconds(10), waits: false, shared) { try await $0.start(id, of: scope) }
    } else: { () async throws(SupervisorError) in
      try scope.check(try await storing(await shared.record(id)).job)
      try await enqueue(id, in: shared)
    }
  }

  /// Like `start`, but also skips any remaining `runAt` delay or retry backoff.
  public func startNow(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) {
    try requireOpen()
    try await askHolder(of: id) { try await $0.startNow(id, of: scope) }
  }

  /// Ends an unfinished job as `failed`, and returns once that is on disk.
  public func stop(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) {
    // No timeout: stopping a job may take the whole kill grace period.
    try await askHolder(of: id, within: nil) { try await $0.stop(id, of: scope) }
  }

  /// Deletes a job that is not running, even if its runner no longer exists.
  public func delete(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) {
    try await askHolder(of: id) { try await $0.delete(id, of: scope) }
    locations[id] = nil
  }

  /// Returns a job's status and timestamps, from whichever store holds it.
  public func summary(_ id: JobID) async throws(SupervisorError) -> JobSummary {
    if context.shared != nil { return try await ask(node, "") { try await $0.summary(id) } }
    return try await askHolder(of: id) { try await $0.summary(id) }
  }

  /// Returns why a runner's queue is on hold; `nil` if it is not, or if its owner does not respond.
  public func holdReason(of name: RunnerName) async -> String? {
    guard let owner = try? owner(of: name) else { return nil }
    let answer = try? await ask(owner, within: .seconds(1), "runner \(name)") { try await $0.holdReason(name) }
    return answer ?? nil
  }

  /// Waits for a job to end and returns its result.
  public func result(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) -> JobResult {
    if context.shared != nil { return try await ask(node, within: nil, "") { try await $0.result(id, of: scope) } }
    return try await askHolder(of: id, within: nil, waits: true) { try await $0.result(id, of: scope) }
  }

  /// Waits at most `time` for a job's result.
  /// - Returns: `nil` on timeout.
  public func result(
    _ id: JobID, of scope: JobScope, within time: Duration
  ) async throws(SupervisorError) -> JobResult? {
    let found = await withTaskGroup(of: Result<JobResult, SupervisorError>?.self) { group in
      group.addTask {
        do throws(SupervisorError) { return .success(try await self.result(id, of: scope)) } catch {
          return .failure(error)
        }
      }
      group.addTask {
        try? await self.context.loop.sleep(for: time)
        return nil
      }
      let first = await group.next()!
      group.cancelAll()
      return first
    }
    return try found?.get()
  }

  /// Reads a job's output. Long-polls if there is nothing new and the job may still write.
  public func output(
    _ id: JobID, of scope: JobScope = .all, _ request: OutputRequest
  ) async throws(SupervisorError) -> OutputPart {
    try await askHolder(of: id, within: .milliseconds(request.patience) + .seconds(10)) {
      try await $0.output(id, of: scope, request)
    }
  }

  // MARK: Looking for a job

  /// Calls the node that holds a job, following the job if it moves meanwhile.
  /// - Parameter waits: whether to wait for as long as the job is on its way to another node; otherwise 3 s at most.
  func askHolder<Value: Sendable>(
    of id: JobID, within limit: Duration? = .seconds(10), waits: Bool = false,
    _ body: (NodeSupervisor) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    if let shared = context.shared { return try await askPlace(of: id, within: limit, shared, body) }
    guard isClustered else { return try await ask(node, "", body) }
    let deadline = ContinuousClock.now + Self.takeoverTime
    var holder = locations[id] ?? node
    while true {
      do throws(SupervisorError) {
        return try await ask(holder, within: limit, "job \(id)", body)
      } catch .store(.notFound) {
        locations[id] = nil
        holder = try await find(id, besides: holder)
        if holder != node { locations[id] = holder }
      } catch .nodeNotReached(let gone, let reason) {
        // The node may have transferred the job before it went away. If not, the error names that node.
        locations[id] = nil
        do throws(SupervisorError) { holder = try await find(id, besides: gone) } catch {
          // A forgotten node is not expected to return, so do not report it as unreachable.
          guard ownership.members[gone.member] != nil else { throw error }
          throw .ownerUnreachable([gone], reason)
        }
      } catch .moving(_, let next) {
        guard waits || ContinuousClock.now < deadline, await view.change(within: .milliseconds(50)) else {
          throw .moving(id, to: next)
        }
      } catch .runnerNotFound(let name) where view.claim(of: name) != nil && ContinuousClock.now < deadline {
        // Its node has just lost the runner, or does not have it yet.
        guard await view.change(within: .milliseconds(50)) else { throw .runnerNotFound(name) }
      }
    }
  }

  /// With a shared store, calls the node that runs a job, or else its runner's owner. Calls this node if the job has
  /// ended or the runner has no owner.
  /// - Parameter waits: whether to wait for the runner's next owner when the present one cannot be reached.
  private func askPlace<Value: Sendable>(
    of id: JobID, within limit: Duration?, waits: Bool = true, _ shared: any SharedJobStore,
    _ body: (NodeSupervisor) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    let deadline = ContinuousClock.now + Self.takeoverTime
    while true {
      let place = try await storing(await shared.place(id))
      let owner = view.claim(of: place.runner).map(\.ownerName)
      let target = place.status.isFinal ? node : place.node ?? owner ?? node
      do throws(SupervisorError) {
        guard view.isPresent(target.member) else {
          throw .nodeNotReached(target, "job \(id): runner \(place.runner) has no owner at present")
        }
        return try await ask(target, within: limit, "job \(id)", body)
      } catch {
        switch error {
        case .nodeNotReached where !waits: throw error
        case .nodeNotReached, .draining, .joining, .moving, .runnerNotFound:
          guard isClustered, owner != nil || target != node, ContinuousClock.now < deadline,
            await view.change(within: .milliseconds(100))
          else { throw error }
        default: throw error
        }
      }
    }
  }

  /// Locates a job by querying all other nodes concurrently. The first that has it wins.
  /// - Throws: `ownerUnreachable` when it may be on a node that cannot be asked.
  private func find(_ id: JobID, besides asked: NodeName) async throws(SupervisorError) -> NodeName {
    if asked != node, try await ask(node, "", { try await $0.has(id) }) { return node }
    // Take both lists at the same instant: a node that returned in between would be in neither, yet may have the job.
    let (peers, absent) = (ownership.peers.filter { $0 != asked }, ownership.absent)
    let found = await withTaskGroup(of: (NodeName, Bool?).self) { group in
      for peer in peers {
        group.addTask {
          let has = try? await self.ask(peer, within: .seconds(5), "", { try await $0.has(id) })
          return (peer, has)
        }
      }
      var silent: [NodeName] = []
      for await (peer, has) in group {
        if has == true {
          group.cancelAll()
          return Result<NodeName, Unfound>.success(peer)
        }
        if has == nil { silent.append(peer) }
      }
      return .failure(Unfound(silent: silent))
    }
    switch found {
    case .success(let peer): return peer
    case .failure(let unfound):
      let missing = (unfound.silent + absent).sorted()
      if missing.isEmpty { throw .store(.notFound(id)) }
      throw .ownerUnreachable(missing, "no node that can be reached has job \(id)")
    }
  }

  private struct Unfound: Error { let silent: [NodeName] }
}
