import Distributed

// The fallback for when a runner's owner is unreachable but both nodes reach the shared store. The node that received
// the request writes the job to the store and waits for its result there; the store notifies the owner.

extension RunnerRegistry {
  /// Runs an operation on a runner's owner, falling back to the shared store.
  /// - Parameter byStore: runs if the owner is unreachable or the call is lost. It sees whatever the owner has
  ///   committed.
  func reaching<Value: Sendable>(
    _ owner: () async throws(SupervisorError) -> Value, else byStore: () async throws(SupervisorError) -> Value
  ) async throws(SupervisorError) -> Value {
    do { return try await owner() } catch {
      switch error {
      case .nodeNotReached, .callLost, .ownerUnreachable: return try await byStore()
      default: throw error
      }
    }
  }

  /// Writes a job to the shared store on behalf of its runner's owner.
  /// - Parameter status: `created` or `queued`.
  func keep(_ job: Job, _ status: JobStatus, in shared: any SharedJobStore) async throws(SupervisorError) {
    guard let claim = view.claim(of: job.runner) else { throw .runnerNotFound(job.runner) }
    try await local.check(job, queue: claim.queueName)
    try await context.refuseExcess(job)
    try await context.store.refuseDuplicate(job)
    let record = JobRecord(job: job, status: status, createdAt: .now, notBefore: job.options?.runAt)
    let creation: JobCreation
    do { creation = try await shared.createForOwner(record) } catch .fenced {
      throw .runnerNotFound(job.runner)
    } catch { throw .store(error) }
    guard case .existed(let present) = creation else {
      return context.logger.info(
        "the store keeps a job for the owner of its runner, who cannot be reached",
        metadata: ["job": "\(job.id)", "runner": "\(job.runner)", "owner": "\(claim.owner.rawValue)"])
    }
    if status == .queued, present.status == .created { try await enqueue(job.id, in: shared) }
  }

  /// Queues a created job for its owner. One that is queued or running stays as it is.
  func enqueue(_ id: JobID, in shared: any SharedJobStore) async throws(SupervisorError) {
    do { _ = try await shared.enqueueForOwner(id) } catch {
      switch error {
      case .wrongState(_, .queued), .wrongState(_, .running): break
      case .fenced:
        throw .runnerNotFound(try await storing(await shared.place(id).runner))
      default: throw .store(error)
      }
    }
  }
}

extension LocalNode {
  /// Validates a job against this node's configuration for its runner.
  func check(_ job: Job, queue: QueueName) async throws(SupervisorError) {
    let settings = settings(for: job.runner, queue: queue)
    let runner = Runner(settings, queue: JobQueue(name: queue, context: context), context: context, isStopped: true)
    _ = try await runner.check(job)
  }

  /// Handles store events about jobs that other nodes have enqueued.
  func happened(_ event: SharedStoreEvent) {
    // No node transfers jobs to itself: its own name stands for the store.
    func arrival(of runner: RunnerName) -> Backlog.Transfer {
      Backlog.Transfer(runner: runner, giver: context.node)
    }
    switch event {
    case .arriving(let name, after: let position):
      let transfer = arrival(of: name)
      runners[name]?.queue.assumeIsolated { $0.expect(position + 1, of: transfer) }
    case .arrived(let jobs, of: let name, let isLast):
      let transfer = arrival(of: name)
      runners[name]?.queue.assumeIsolated { queue in
        for job in jobs { queue.enqueue(Backlog.Ticket(job)) }
        if isLast { queue.end(transfer) }
      }
    default: break
    }
  }
}
