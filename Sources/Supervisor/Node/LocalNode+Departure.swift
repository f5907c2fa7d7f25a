import Cluster
import EventLoop
import Logging

// The giver's side of `JobTransfer.swift`. When a runner changes owner, its running jobs finish here and the new owner
// pulls the waiting ones. This node commits the change of owner before the first job moves.

/// A released runner that may still have jobs on this node.
struct Departure: Sendable {
  var entry: RegisteredRunner
  /// Present unless the runner was lost while this node was down.
  let runner: Runner?
  /// Whether `entry` has been committed to the store.
  var isRecorded: Bool
  /// Whether none of its jobs waits here any more.
  var isIdle = false
  var task: Task<Void, Never>?

  var newOwner: NodeName { entry.newOwner! }
}

extension LocalNode {
  /// The limits of one transfer batch, in jobs and in bytes.
  private static var batchJobs: Int { 64 }
  private static var batchBytes: Int { 4 << 20 }

  // MARK: Releasing runners

  /// Releases a runner to its new owner.
  func giveUp(_ name: RunnerName, to node: NodeName, epoch: UInt64) async {
    guard let runner = runners.removeValue(forKey: name) else { return retarget(name, to: node, epoch: epoch) }
    let entry = RegisteredRunner(
      name: name, queue: runner.settings.queue, isStopped: await runner.state != .running, epoch: epoch, newOwner: node)
    await runner.queue.setOpen(name, false)
    await runner.queue.remove(name)
    await dropIfUnused(runner.queue)
    context.logger.info(
      "runner has a new owner", metadata: ["runner": "\(name)", "node": "\(node)", "epoch": "\(epoch)"])
    guard context.shared == nil else { return depart(entry, runner) }
    await runner.observe { [weak self] in self?.assumeIsolated { $0.transferChanged() } }
    depart(entry, runner: runner, isRecorded: false)
  }

  /// Starts transferring a runner's jobs, or resumes doing so after a restart.
  func depart(_ entry: RegisteredRunner, runner: Runner?, isRecorded: Bool) {
    departed[entry.name] = Departure(
      entry: entry, runner: runner, isRecorded: isRecorded,
      task: Task(executorPreference: context.loop) { await self.handOver(entry.name) })
  }

  /// Redirects a departure after the runner has changed owner again.
  private func retarget(_ name: RunnerName, to node: NodeName, epoch: UInt64) {
    guard let departure = departed[name], departure.entry.epoch <= epoch,
      departure.entry.epoch < epoch || departure.newOwner != node
    else { return }
    departed[name]!.entry.newOwner = node
    departed[name]!.entry.epoch = epoch
    departed[name]!.isRecorded = false
    guard context.shared == nil else { return }
    outgoing.withdraw(name)
    departure.task?.cancel()
    departed[name]!.task = Task(executorPreference: context.loop) {
      await departure.task?.value
      await self.handOver(name)
    }
    transferChanged()
  }

  /// Cancels a runner's departure, as when it returns to this node.
  /// - Returns: the departure, whose jobs may still be here; `nil` if there was none.
  @discardableResult
  func endDeparture(_ name: RunnerName) async -> Departure? {
    guard let departure = departed.removeValue(forKey: name) else { return nil }
    outgoing.withdraw(name)
    departure.task?.cancel()
    transferChanged()
    // With a shared store, the task lasts until the runner's last job ends, so do not await it.
    if context.shared == nil { await departure.task?.value }
    return departure
  }

  /// Reloads the backlog of a runner that has returned; the queue starts no job until then. Jobs that its earlier
  /// instances still run occupy slots until they end.
  func takeBack(_ runner: Runner, from departure: Departure) async {
    // Several earlier instances of the runner may still hold jobs.
    var lives = await context.held.runners.filter { $0.name == runner.name && $0 !== runner }
    if let former = departure.runner, !lives.contains(where: { $0 === former }) { lives.append(former) }
    var running: [(life: Runner, jobs: [JobID])] = []
    for life in lives {
      var jobs: [JobID] = []
      for id in await life.running.keys where await !runner.queue.knows(id) {
        jobs.append(id)
        await runner.queue.occupy(id, of: runner.name)
      }
      running.append((life, jobs))
    }
    let former = running
    returning[runner.name] = Task(executorPreference: context.loop) {
      await runner.queue.read(runner.name)
      // The runner may have left again and returned as a new instance.
      guard await self.runners[runner.name] === runner else { return }
      await runner.queue.setRead(runner.name)
      await withDiscardingTaskGroup { group in
        for (life, jobs) in former {
          group.addTask {
            await life.idle()
            // Jobs that the old instance requeued meanwhile go first.
            await runner.queue.read(runner.name)
            await self.vacate(jobs, of: runner)
          }
        }
      }
    }
  }

  private func vacate(_ jobs: [JobID], of runner: Runner) async {
    for id in jobs { await runner.queue.vacate(id, of: runner.name) }
  }

  /// Waits until no job of these runners waits here any more.
  func departuresEnded(_ names: [RunnerName]) async {
    await departures.waitUnlessCancelled(while: { names.contains { departed[$0]?.isIdle == false } })
  }

  /// Fails the queued jobs of a departed runner that its new owner has removed, and forgets the runner.
  func abandon(_ name: RunnerName) async throws(SupervisorError) {
    guard await endDeparture(name) != nil, let store = context.embedded else { return }
    let ids = try await storing(await store.waiting(of: name, limit: .max))
    try await fail(ids, "its runner \(name) was removed")
    try await storing(await store.forgetDeparted(name))
  }

  /// Stops all transfers at shutdown.
  func close() async {
    isClosing = true
    resolving?.cancel()
    let tasks = Array(elsewhere.values) + Array(returning.values) + pulls.values.map(\.task)
    for task in tasks { task.cancel() }
    // These tasks may be sleeping before a retry, and no task may outlive the node on the loop.
    for task in Array(returning.values) + pulls.values.map(\.task) { await task.value }
    await resolving?.value
    for name in Array(departed.keys) { await endDeparture(name) }
    transferChanged()
  }

  /// Wakes the tasks that wait for transfer progress. Call on the loop.
  func transferChanged() {
    transferChange += 1
    departures.resumeAll()
  }

  // MARK: The giver

  /// Asks the new owner to pull the runner's jobs until none is left.
  private func handOver(_ name: RunnerName) async {
    var pause = Duration.milliseconds(50)
    while !Task.isCancelled, let departure = departed[name] {
      do {
        if !departure.isRecorded {
          try await context.store.save(departure.entry)
          if departed[name]?.entry == departure.entry { departed[name]!.isRecorded = true }
          continue
        }
        let change = transferChange
        let isWriting = await departure.runner?.activity.isWriting == true
        let hasWaiting = try await !waiting(of: name, limit: 1).isEmpty
        let waits = isWriting || hasWaiting
        guard departed[name]?.entry == departure.entry else { continue }
        departed[name]!.isIdle = !waits
        departures.resumeAll()
        if !waits, await context.held.jobs(of: name).isEmpty {
          // A call that found the runner may just have written a job.
          guard transferChange == change else { continue }
          if outgoing.isUnderWay(name) || incoming.contains(name) {
            // `resolveAll` asks the other nodes.
            await departures.waitUnlessCancelled(while: { transferChange == change })
            continue
          }
          departed[name] = nil
          try? await context.embedded?.forgetDeparted(name)
          return transferChanged()
        }
        let (owner, epoch, node) = (departure.newOwner, departure.entry.epoch, context.node)
        try await peers.ask(owner, within: nil, "the jobs of runner \(name)") {
          try await $0.receive(name, epoch: epoch, from: node)
        }
        // Usually no job is left; any that is may stay for long, so back off.
        try await context.loop.sleep(for: pause)
        pause = min(pause * 2, .seconds(2))
      } catch {
        guard !Task.isCancelled else { return }
        context.logger.debug(
          "jobs wait for their runner's new owner",
          metadata: ["runner": "\(name)", "node": "\(departure.newOwner)", "reason": "\(error)"])
        guard await view.change(within: pause) else { return }
        pause = min(pause * 2, .seconds(2))
      }
    }
  }

  /// Returns a runner's first queued jobs in order or, if there are none, some of its `created` jobs.
  private func waiting(of name: RunnerName, limit: Int) async throws(SupervisorError) -> [JobID] {
    guard let store = context.embedded else { return [] }
    let queued = try await storing(await store.waiting(of: name, limit: limit))
    if !queued.isEmpty { return queued }
    var query = JobQuery(limit: limit, parts: [])
    query.runner = name
    query.status = .created
    return try await storing(await store.query(query)).jobs.reversed().map(\.job.id)
  }

  /// Offers the next batch of waiting jobs to the runner's new owner and reports the jobs that run here. Long-polls
  /// while there is neither an offer nor a change to report.
  func release(_ request: ReleaseRequest) async throws(SupervisorError) -> Release {
    try await forgetMoved(request.settled)
    try await fail(request.refused, of: request.runner, "its id belongs to another job at \(request.receiver)")
    while true {
      let change = transferChange
      guard let departure = departed[request.runner] else {
        guard runners[request.runner] == nil else { throw notReleased(request.runner) }
        return Release(offers: [], activity: GiverActivity(running: [], waits: false))
      }
      let ids = try await waiting(of: request.runner, limit: Self.batchJobs)
      let records = await firstRecords(of: ids, departure)
      guard departed[request.runner]?.entry == departure.entry, departure.isRecorded,
        departure.newOwner == request.receiver, departure.entry.epoch == request.epoch
      else { throw notReleased(request.runner) }
      let isWriting = await departure.runner?.activity.isWriting == true
      let running = await context.held.jobs(of: request.runner)
      // Sorted, for the comparison with `request.known`.
      let activity = GiverActivity(running: running.sorted(), waits: !ids.isEmpty || isWriting)
      if !activity.waits {
        departed[request.runner]!.isIdle = true
        departures.resumeAll()
      }
      if !records.isEmpty || activity != request.known {
        let offers = records.map { record in
          let id = TransferID.random()
          outgoing.offer(record, to: request.receiver, as: id)
          return OfferedJob(transfer: id, record: record)
        }
        let histories = try? await context.embedded?.histories(records.map(\.job.id))
        return Release(
          offers: offers, activity: activity, histories: histories?.map { $0 ?? "" } ?? [],
          pieces: await pieces(of: records))
      }
      guard await departures.waitUnlessCancelled(while: { transferChange == change }) else {
        throw SupervisorError.store(.cancelled)
      }
    }
  }

  /// Returns the output of each offered job's earlier attempts.
  private func pieces(of records: [JobRecord]) async -> [[AttemptPiece]] {
    guard records.contains(where: { $0.attempt > 0 }) else { return [] }
    var pieces: [[AttemptPiece]] = []
    for record in records {
      let own =
        record.attempt > 0
        ? try? await context.embedded?.pieces(of: record.job.id, atMost: Self.movedOutputBytes) : nil
      pieces.append(own ?? [])
    }
    return pieces
  }

  /// The limit on the output that moves with a job, not counting its last attempt.
  private static var movedOutputBytes: Int { 1 << 20 }

  private func notReleased(_ name: RunnerName) -> SupervisorError {
    .nodeUnavailable(context.node, "it has not heard of the new owner of runner \(name)")
  }

  private func firstRecords(of ids: [JobID], _ departure: Departure) async -> [JobRecord] {
    var records: [JobRecord] = []
    var bytes = 0
    for id in ids.prefix(Self.batchJobs) where bytes < Self.batchBytes {
      // From here on no runner of the queue can start it.
      await departure.runner?.queue.withdraw(id)
      if await context.held.contains(id) { break }
      guard let record = try? await context.store.record(id), record.status == .queued || record.status == .created
      else { continue }
      records.append(record)
      bytes += record.job.bytes
    }
    return records
  }

  /// Commits the move of each job that the receiver has staged, provided it is unchanged since the offer.
  /// - Returns: for each whether it was moved; if not, it never will be under this id.
  func claim(_ ids: [TransferID]) async -> [Bool] {
    let decisions = ids.compactMap { id in
      if case .decide(let offer) = outgoing.claim(id) { (id, offer) } else { nil }
    }
    await withDiscardingTaskGroup { group in
      for (id, offer) in decisions { group.addTask { await self.decide(id, offer) } }
    }
    await departures.wait(while: { ids.contains { outgoing.isMoved($0) == nil } })
    planResolving()
    transferChanged()
    return ids.map { outgoing.isMoved($0)! }
  }

  private func decide(_ id: TransferID, _ offer: OutgoingTransfers.Offer) async {
    let job = MovedJob(transfer: id, job: offer.job, runner: offer.runner, receiver: offer.receiver)
    let isMoved: Bool
    do {
      try await context.embedded?.move(job, from: offer.status, attempt: offer.attempt)
      isMoved = context.embedded != nil
    } catch {
      isMoved = false
    }
    outgoing.decided(id, isMoved: isMoved)
    if isMoved { await runners[offer.runner]?.queue.withdraw(offer.job) }
    departures.resumeAll()
  }

  /// Deletes the records of moves that the receiver has acknowledged.
  func forgetMoved(_ ids: [TransferID]) async throws(SupervisorError) {
    let known = outgoing.settled(ids)
    guard !known.isEmpty, let store = context.embedded else { return }
    try await storing(await store.forgetMoved(known))
    outgoing.forget(known)
    transferChanged()
  }

  private func fail(_ ids: [JobID], of runner: RunnerName, _ reason: String) async throws(SupervisorError) {
    var waiting: [JobID] = []
    for id in ids {
      guard let record = try? await context.store.record(id), record.job.runner == runner, !record.status.isFinal,
        record.status != .running
      else { continue }
      waiting.append(id)
    }
    guard !waiting.isEmpty else { return }
    try await fail(waiting, reason)
    transferChanged()
  }
}

extension Job {
  /// The approximate size on the wire, ignoring a few numbers and names.
  fileprivate var bytes: Int {
    environment.reduce(payload.utf8.count + callerID.utf8.count + contextID.utf8.count) {
      $0 + $1.key.rawValue.utf8.count + $1.value.utf8.count
    }
  }
}
