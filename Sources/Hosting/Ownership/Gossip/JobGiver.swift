import Cluster
import EventLoop
import Logging

/// A runner that has another owner, and that may still have jobs on this node.
struct ReleasedRunner: Sendable {
  var entry: RegisteredRunner
  /// The `Runner` actor that this node hosted, whose running jobs finish here; `nil` if there is none, as after a
  /// restart of this node.
  var runner: Runner?
  /// Whether `entry` has been committed to the store.
  var isRecorded = true

  var newOwner: NodeName { entry.newOwner! }
}

/// The giver's side of `JobTransfer.swift`. When a runner changes owner, its running jobs finish here and the new owner
/// pulls the waiting ones. This node commits the change of owner before the first job moves.
/// If it stops, the jobs that run on peers and remote workers move too.
package actor JobGiver: NodeActor {
  package nonisolated let core: NodeCore
  private let store: any FullEmbeddedStore
  private let staged: StagedJobs
  private let names: NameReservations
  private let retries: TransferRetries
  private nonisolated var detached: DetachedJobs { DetachedJobs(core: core) }
  private var released: [RunnerName: ReleasedRunner] = [:]
  /// The task that transfers each released runner's jobs, and whether none of them waits here any more.
  private var progress: [RunnerName: (task: Task<Void, Never>, isIdle: Bool)] = [:]
  /// The released runners whose new owner has been told that no job waits here and that no runner holds one.
  private var settled: Set<RunnerName> = []
  private var outgoing = OutgoingTransfers()
  private(set) var stranded = StrandedJobs()
  /// What transfers wait for, by the queue of their runners, which execute each other's jobs. With one signal for all,
  /// each job's end would make every transfer of a drain read the store. An entry stays, since a call may still hold it.
  private var signals: [QueueName: Signals] = [:]
  /// Claims that wait for another claim's decision.
  private let decisions: Waiters

  private struct Signals {
    /// Signalled by `changed`.
    let changes: ChangeSignal
    /// Calls that wait for `progress` to change.
    let progress: Waiters
  }

  init(_ core: NodeCore, _ store: any FullEmbeddedStore, _ staged: StagedJobs, _ names: NameReservations) {
    self.core = core
    self.store = store
    self.staged = staged
    self.names = names
    retries = TransferRetries(core.lifecycle, on: core.loop)
    decisions = Waiters(on: core.loop)
  }

  /// How long a new owner that does not pull its jobs delays a shutdown.
  private static var handOverLimit: Duration { .seconds(5) }
  /// The same for running jobs, which bring their output and files.
  private static var leaseHandOverLimit: Duration { .seconds(15) }
  /// The limits of one transfer batch, in jobs and in bytes.
  private static var batchJobs: Int { 64 }
  private static var batchBytes: Int { 4 << 20 }
  /// The approximate limit on the output in an offer. Whole attempts move, the latest first.
  private static var movedOutputBytes: Int { 1 << 20 }

  /// The registrations of the released runners.
  package var entries: [RunnerName: RegisteredRunner] { released.mapValues(\.entry) }
  /// Whether a released runner has been removed from the cluster, so that its jobs are still to be failed here.
  var hasRemovedRunners: Bool { released.keys.contains(where: view.isRemoved) }
  func newOwner(of name: RunnerName) -> NodeName? { released[name]?.newOwner }
  func runners(of queues: Set<QueueName>) -> [RunnerName] {
    released.compactMap { queues.contains($1.entry.queue) ? $0 : nil }
  }
  func receiver(of id: JobID) -> NodeName? { outgoing.receiver(of: id) }

  /// Resumes the moves that were not acknowledged before a restart.
  func restore(_ moved: [MovedJob]) async {
    outgoing = OutgoingTransfers(moved: moved)
    await scheduleConfirmations()
  }

  /// Waits at shutdown, after the last job has ended or was queued again, until the new owners have all waiting jobs.
  func handOver() async {
    func isPending(_ name: RunnerName, _ former: ReleasedRunner) -> Bool {
      view.ownership.takesRunners(former.newOwner.member) && (!settled.contains(name) || outgoing.isUnderWay(name))
    }
    await handOverLeases()
    let deadline = ContinuousClock.now + Self.handOverLimit
    while let name = released.first(where: { isPending($0.key, $0.value) })?.key {
      guard deadline > .now, await view.change(within: .milliseconds(20)) else {
        return core.logger.warning(
          "jobs that were not handed over wait for this node's return", metadata: ["runner": "\(name)"])
      }
    }
  }

  private func handOverLeases() async {
    let deadline = ContinuousClock.now + Self.leaseHandOverLimit
    guard !released.isEmpty, let names = try? await store.all(.running, \.job.runner) else { return }
    for name in Set(names) {
      while let owner = newOwner(of: name), view.ownership.takesRunners(owner.member),
        (try? await detached.ids(of: name))?.isEmpty == false
      {
        guard deadline > .now, await view.change(within: .milliseconds(20)) else { return }
      }
    }
  }

  /// Stops all transfers at shutdown.
  func close() async {
    await retries.close()
    for name in Array(released.keys) { await cancel(name) }
  }

  /// Wakes the transfers of a runner's queue after one of its jobs has come, gone or changed.
  func changed(_ name: RunnerName) { if let former = released[name] { changed(queue: former.entry.queue) } }

  private func changed(queue: QueueName) {
    signals[queue]?.changes.signal()
    signals[queue]?.progress.resumeAll()
  }

  private func signals(of former: ReleasedRunner) -> Signals {
    let queue = former.entry.queue
    if signals[queue] == nil {
      signals[queue] = Signals(changes: ChangeSignal(on: core.loop), progress: Waiters(on: core.loop))
    }
    return signals[queue]!
  }

  /// Forgets a runner's transfer, and wakes the calls that wait for it.
  private func remove(_ name: RunnerName) {
    changed(name)
    (released[name], progress[name]) = (nil, nil)
    stranded.removeAll(of: name)
    settled.remove(name)
  }

  // MARK: Released runners

  /// Starts transferring a runner's jobs, or resumes doing so after a restart.
  func begin(_ former: ReleasedRunner) async {
    let (name, queue) = (former.entry.name, former.entry.queue)
    changed(name)
    released[name] = former
    settled.remove(name)
    progress[name] = (Task(executorPreference: core.loop) { await self.transferJobs(of: name) }, false)
    await former.runner?.observe(
      handler {
        $0.changed(queue: queue)
        // The runner may have been removed and registered in another queue while its jobs still run.
        $0.changed(name)
      })
    // The runner that executes one of its jobs may stay on this node, and then has no observer.
    await local.held.observeLentJobs(eventHandler { $0.changed($1) })
  }

  /// Returns the instance of a released runner that serves its leases on this node.
  func instance(of name: RunnerName) async -> Runner? {
    guard let former = released[name] else { return nil }
    if let runner = former.runner { return runner }
    let runner = local.unhostedRunner(former.entry)
    released[name]?.runner = runner
    await runner.observe(handler { $0.changed(name) })
    return runner
  }

  /// Redirects a transfer after the runner has changed owner again.
  func redirect(_ name: RunnerName, to owner: NodeName, epoch: UInt64) {
    guard var former = released[name], let task = progress[name]?.task, former.entry.epoch <= epoch,
      former.entry.epoch < epoch || former.newOwner != owner
    else { return }
    (former.entry.newOwner, former.entry.epoch, former.isRecorded) = (owner, epoch, false)
    released[name] = former
    settled.remove(name)
    stranded.removeAll(of: name)
    outgoing.withdraw(name)
    task.cancel()
    progress[name]?.task = Task(executorPreference: core.loop) {
      await task.value
      await self.transferJobs(of: name)
    }
    changed(name)
  }

  /// Ends a runner's transfer, as when it returns to this node.
  /// - Returns: the runner, whose jobs may still be here; `nil` if it was not being transferred.
  @discardableResult
  func cancel(_ name: RunnerName) async -> ReleasedRunner? {
    guard let former = released[name] else { return nil }
    let task = progress[name]?.task
    remove(name)
    outgoing.withdraw(name)
    task?.cancel()
    await task?.value
    return former
  }

  /// Undoes `cancel`, unless the runner has returned to this node or was released again meanwhile.
  func resume(_ former: ReleasedRunner) async {
    let name = former.entry.name
    await local.waitForAcquisition(of: name)
    if await local.runners[name] == nil, released[name] == nil { await begin(former) }
  }

  /// Takes a released runner's waiting jobs out of its former queue. They stay in the store.
  func withdrawJobs(of name: RunnerName) async {
    guard let runner = released[name]?.runner, let ids = try? await store.waiting(of: name, limit: .max) else { return }
    // The runner may have returned to this node meanwhile, and loaded these jobs again.
    for (index, id) in ids.enumerated() where released[name]?.runner === runner {
      await runner.queue.withdraw(id)
      if (index + 1).isMultiple(of: 2000) { await core.loop.yieldToIO() }
    }
  }

  /// Waits until no job of these runners waits here any more.
  func waitForBacklogs(of names: [RunnerName]) async {
    for name in names {
      guard let former = released[name] else { continue }
      await signals(of: former).progress.waitUnlessCancelled(while: {
        progress[name]?.isIdle == false && released[name]?.entry.queue == former.entry.queue
      })
    }
  }

  /// Requeues a finished job and transfers it to the owner of its runner.
  func retry(_ job: Job, timeout: Double?) async throws(SupervisorError) {
    // Refuse while this node is acquiring the runner: saving `entry` below would mark its registration as released. The
    // router repeats the call after this error.
    guard let claim = view.claim(of: job.runner), await !local.acquiring.contains(job.runner) else {
      throw .runnerNotFound(job.runner)
    }
    let entry = RegisteredRunner(releasedTo: claim, job.runner)
    // Save the runner first: after a crash in between, recovery would fail a waiting job whose runner is unknown.
    if released[job.runner] == nil { try await mappingStoreErrors(await store.save(entry)) }
    let record = try await mappingStoreErrors(
      await local.store.transition(job.id, .retry(at: .now), ending: EndDetails(raising: job, toTimeout: timeout)))
    await local.waitForAcquisition(of: job.runner)
    if let runner = await local.runners[job.runner] { return await runner.enqueue(record) }
    if released[job.runner] == nil { await begin(ReleasedRunner(entry: entry)) } else { changed(job.runner) }
  }

  /// Prepares to pass on a job that arrives for a runner that is not hosted here, by recording the runner as released
  /// to its owner. Call it before storing the job: after a crash, recovery fails jobs whose runner is unknown.
  /// - Returns: `true` if the runner has been removed from the cluster, so that there is no owner to pass the job to.
  func expectJob(of name: RunnerName) async throws(SupervisorError) -> Bool {
    guard await local.runners[name] == nil, released[name] == nil else { return false }
    if view.isRemoved(name) { return true }
    guard let claim = view.claim(of: name), claim.ownerName != node, await !local.acquiring.contains(name) else {
      throw .runnerNotFound(name)
    }
    let entry = RegisteredRunner(releasedTo: claim, name)
    try await mappingStoreErrors(await store.save(entry))
    if await local.acquiring.contains(name) { throw .runnerNotFound(name) }
    if await local.runners[name] == nil, released[name] == nil { await begin(ReleasedRunner(entry: entry)) }
    return false
  }

  /// Asks the new owner to pull the runner's jobs until none is left.
  private func transferJobs(of name: RunnerName) async {
    var pause = RetryDelay(from: .milliseconds(50), upTo: .seconds(2))
    while !Task.isCancelled, let former = released[name] {
      do {
        if !former.isRecorded {
          try await store.save(former.entry)
          if released[name]?.entry == former.entry { released[name]!.isRecorded = true }
          continue
        }
        let signals = signals(of: former)
        let seenChangeCount = signals.changes.count
        let isWriting = await former.runner?.isWriting == true
        await reviewStranded(of: name)
        let hasWaiting = try await !waiting(of: name, limit: 1).isEmpty
        let hasLeased = try await !detached.ids(of: name).isEmpty
        let hasBacklog = isWriting || hasWaiting || hasLeased
        guard released[name]?.entry == former.entry else { continue }
        progress[name]?.isIdle = !hasBacklog
        signals.progress.resumeAll()
        if !hasBacklog, await local.held.jobs(of: name).isEmpty {
          let hasLentJobs = await !local.held.jobs(lentBy: name).isEmpty
          // A client's call that looked the runner up before its release may have stored a job since the read above. If
          // anything has changed, read again.
          guard signals.changes.count == seenChangeCount else { continue }
          if !stranded.ids(of: name).isEmpty {
            await signals.changes.wait(after: seenChangeCount, atMost: .seconds(2))
            continue
          }
          if await staged.incoming.contains(name) || outgoing.isUnderWay(name) || hasLentJobs {
            // Wait for the unresolved moves, whose messages `TransferRetries` repeats in the background, and for the
            // jobs that other runners execute, which may be queued again. Those take no slot of this runner, so the new
            // owner need not know of them.
            await signals.changes.wait(after: seenChangeCount)
            continue
          }
          remove(name)
          // Leases outlast a shutdown, and the next run needs the registration to resume them.
          if core.lifecycle.phase < .stopping { try? await store.forgetReleased(name) }
          return
        }
        try await peers.ask(former.newOwner, within: nil, "the jobs of runner \(name)") {
          try await $0.call(Calls.receive, (name, epoch: former.entry.epoch, from: node))
        }
        // `receive` returns when the new owner has finished pulling, so usually no job is left. If one is, asking again
        // at once would most likely fail to move it too, so pause first.
        try await core.loop.sleep(for: pause.next())
      } catch {
        guard !Task.isCancelled else { return }
        core.logger.debug(
          "jobs wait for their runner's new owner",
          metadata: ["runner": "\(name)", "node": "\(former.newOwner)", "reason": "\(error)"])
        guard await view.change(within: pause.next()) else { return }
      }
    }
  }

  /// Returns the queued jobs that move next or, if there are none, some of the runner's `created` jobs.
  private func waiting(of name: RunnerName, limit: Int) async throws(SupervisorError) -> [JobID] {
    let skipped = stranded.skipped(of: name, at: .now)
    let queued = try await mappingStoreErrors(await store.nextToMove(of: name, limit: limit, except: skipped))
    if !queued.isEmpty { return queued }
    var query = JobQuery(limit: limit + skipped.count, parts: [])
    query.runner = name
    query.status = .created
    let created = try await mappingStoreErrors(await store.query(query)).jobs.reversed().map(\.job.id)
    return Array(created.filter { !skipped.contains($0) }.prefix(limit))
  }

  // MARK: Jobs that cannot move

  /// Keeps jobs here for a while, so that those behind them can move.
  func strand(_ offers: [DeclinedOffer], of name: RunnerName) {
    guard released[name] != nil else { return }
    let known = stranded.ids(of: name)
    for offer in offers {
      stranded.add(offer.job, of: name, offer.reason, at: .now)
      if known.contains(offer.job) { continue }
      core.logger.warning(
        "a job cannot move to its runner's new owner",
        metadata: ["job": "\(offer.job)", "runner": "\(name)", "reason": "\(offer.reason)"])
    }
    changed(name)
  }

  /// Forgets the stranded jobs that a client has stopped or deleted.
  private func reviewStranded(of name: RunnerName) async {
    for id in stranded.ids(of: name) {
      do throws(JobStoreError) {
        if try await store.record(id).status.isFinal { stranded.remove(id, of: name) }
      } catch {
        if error == .notFound(id) { stranded.remove(id, of: name) }
      }
    }
  }

  // MARK: Offers

  /// Offers the next batch of waiting jobs to the runner's new owner and reports the jobs that run here. Long-polls
  /// while there is neither an offer nor a change to report.
  func release(_ request: TransferRequest) async throws(SupervisorError) -> TransferOffer {
    // This call has no timeout. After errors, the new owner starts later jobs, as if this node were down.
    if core.lifecycle.hasHungDisk { throw .store(.unavailable("the disk of node \(node) hangs")) }
    try await forgetMoved(request.acknowledged)
    while true {
      guard let former = released[request.runner] else {
        guard await local.runners[request.runner] == nil else { throw notReleased(request.runner) }
        return TransferOffer(waiting: .empty)
      }
      let signals = signals(of: former)
      let seenChangeCount = signals.changes.count
      let heldBefore = await local.held.jobs(of: request.runner)
      let leased = try await detachedJobs(of: request.runner)
      let isPassingOn = await isAnyQueued(
        Set(request.known?.running ?? []).subtracting(heldBefore), for: request.receiver)
      let ids = try await waiting(of: request.runner, limit: Self.batchJobs)
      let records = await firstRecords(of: ids, former)
      let moving = try await leasedOffers(for: request)
      guard released[request.runner]?.entry == former.entry, former.isRecorded,
        former.newOwner == request.receiver, former.entry.epoch == request.epoch
      else { throw notReleased(request.runner) }
      let isWriting = await former.runner?.isWriting == true
      let held = await local.held.jobs(of: request.runner)
      // A job that was queued again during the reads would be in neither list, and be overtaken.
      guard heldBefore.isSubset(of: held) else { continue }
      let running = await local.held.slotHolders(of: request.runner).union(leased.subtracting(ids))
      // Sorted, for the comparison with `request.known`, which is the activity that the receiver was told last.
      let activity = GiverActivity(running: running.sorted(), hasBacklog: !ids.isEmpty || isWriting || !moving.isEmpty)
      if !activity.hasBacklog {
        progress[request.runner]?.isIdle = true
        signals.progress.resumeAll()
      }
      // A requeued job of another runner of the queue keeps its slot until that runner's transfer has moved it.
      let isWithheld = isPassingOn && !activity.hasBacklog
      if held.isEmpty, !activity.hasBacklog, !isWithheld {
        settled.insert(request.runner)
      } else {
        settled.remove(request.runner)
      }
      if !moving.isEmpty {
        for offer in moving { outgoing.offer(offer.record, to: request.receiver, as: offer.transfer) }
        return TransferOffer(leased: moving, waiting: TransferBatch(offers: [], activity: activity))
      }
      if !records.isEmpty || activity != request.known && !isWithheld {
        let offers = records.map { record in
          let id = TransferID.random()
          outgoing.offer(record, to: request.receiver, as: id)
          return OfferedJob(transfer: id, record: record)
        }
        let histories = try? await store.histories(records.map(\.job.id))
        let batch = TransferBatch(
          offers: offers, activity: activity, histories: histories?.map { $0 ?? "" } ?? [],
          pieces: await pieces(of: records))
        return TransferOffer(waiting: batch)
      }
      // A backlog without an offer may be due to a failed read, whose end nothing signals.
      await signals.changes.wait(after: seenChangeCount, atMost: activity.hasBacklog || isWithheld ? .seconds(1) : nil)
      if Task.isCancelled { throw .store(.cancelled) }
    }
  }

  /// Reads one batch of the jobs that move with their leases.
  private func leasedOffers(for request: TransferRequest) async throws(SupervisorError) -> [LeasedOffer] {
    var (offers, bytes) = ([LeasedOffer](), 0)
    let ids = try await detached.ids(of: request.runner)
    for id in ids.prefix(Self.batchJobs) where bytes < Self.batchBytes {
      guard let offer = try await mappingStoreErrors(await detached.offer(id, in: store)) else { continue }
      offers.append(offer)
      bytes += offer.record.job.bytes
    }
    return offers
  }

  /// Returns the jobs that may go on running after this node has stopped: remote workers keep their leases.
  private func detachedJobs(of name: RunnerName) async throws(SupervisorError) -> Set<JobID> {
    guard core.lifecycle.phase == .stopping else { return [] }
    var ids = Set(try await mappingStoreErrors(await store.all(.running, of: name, \.job.id)))
    ids.subtract(await local.held.jobs(lentBy: name))
    return ids
  }

  /// Whether one of these jobs waits here to be moved to `receiver`.
  private func isAnyQueued(_ ids: Set<JobID>, for receiver: NodeName) async -> Bool {
    for id in ids {
      guard let record = try? await store.record(id) else { continue }
      guard newOwner(of: record.job.runner) == receiver else { continue }
      if record.status == .queued { return true }
      if detached.mayExist, await detached.contains(record) { return true }
    }
    return false
  }

  /// Returns the output of each offered job's earlier attempts.
  private func pieces(of records: [JobRecord]) async -> [[AttemptPiece]] {
    guard records.contains(where: { $0.attempt > 0 }) else { return [] }
    var pieces: [[AttemptPiece]] = []
    for record in records {
      if record.attempt > 0, (try? await store.needsPages(record.job.id)) != false {
        pieces.append([.placeholder(for: record)])
        continue
      }
      let own =
        record.attempt > 0
        ? try? await store.pieces(of: record.job.id, atMost: Self.movedOutputBytes) : nil
      pieces.append(own ?? [])
    }
    return pieces
  }

  private func notReleased(_ name: RunnerName) -> SupervisorError {
    .nodeUnavailable(node, "it does not yet know the new owner of runner \(name)")
  }

  /// Takes one batch of these jobs out of the queue and returns their records. Stops at a job that a runner has already
  /// dequeued, so that the jobs behind it are not offered ahead of it.
  private func firstRecords(of ids: [JobID], _ former: ReleasedRunner) async -> [JobRecord] {
    var records: [JobRecord] = []
    var bytes = 0
    for id in ids.prefix(Self.batchJobs) where bytes < Self.batchBytes {
      // From here on no runner of the queue can start it.
      await former.runner?.queue.withdraw(id)
      if await local.held.contains(id) { break }
      let record: JobRecord
      do throws(JobStoreError) { record = try await store.record(id) } catch {
        if error != .notFound(id) { strand([DeclinedOffer(job: id, reason: "\(error)")], of: former.entry.name) }
        continue
      }
      guard record.status == .queued || record.status == .created else { continue }
      records.append(record)
      bytes += record.job.bytes
    }
    return records
  }

  // MARK: Decisions

  /// Commits the move of each job that the receiver has staged, provided it is unchanged since the offer.
  /// - Returns: for each transfer, whether its job was moved; if not, it never will be under this transfer id.
  func claim(_ ids: [TransferID]) async -> [Bool] {
    let offers = ids.compactMap { id in
      if case .decide(let offer) = outgoing.claim(id) { (id, offer) } else { nil }
    }
    _ = await offers.concurrentMap { id, offer in await self.decide(id, offer) }
    await decisions.wait(while: { ids.contains { outgoing.isMoved($0) == nil } })
    await scheduleConfirmations()
    for runner in Set(offers.map(\.1.runner)) { changed(runner) }
    return ids.map { outgoing.isMoved($0)! }
  }

  /// Tries to commit one move, and records whether it succeeded.
  private func decide(_ id: TransferID, _ offer: OutgoingTransfers.Offer) async {
    let job = MovedJob(transfer: id, job: offer.job, runner: offer.runner, receiver: offer.receiver)
    var isMoved = false
    if let record = try? await store.record(offer.job), await names.depart(record.job) {
      isMoved = (try? await store.move(job, from: offer.status, attempt: offer.attempt)) != nil
    }
    outgoing.decided(id, isMoved: isMoved)
    // The runner may have returned to this node meanwhile, and loaded the job into its queue.
    if isMoved {
      stranded.remove(offer.job, of: offer.runner)
      await local.runners[offer.runner]?.queue.withdraw(offer.job)
    }
    decisions.resumeAll()
  }

  /// Deletes the records of moves that the receiver has acknowledged.
  private func forgetMoved(_ ids: [TransferID]) async throws(SupervisorError) {
    let known = outgoing.acknowledged(ids)
    guard !known.isEmpty else { return }
    try await mappingStoreErrors(await store.forgetMoved(known))
    for runner in outgoing.forget(known) { changed(runner) }
  }

  private func scheduleConfirmations() async {
    if outgoing.hasMoved { await retries.start { await self.confirmMoves() } }
  }

  /// Confirms to receivers the moves that they have not acknowledged, and returns whether any are left.
  private func confirmMoves() async -> Bool {
    for (receiver, jobs) in Dictionary(grouping: outgoing.moved, by: \.receiver) {
      let ids = jobs.map(\.transfer)
      do {
        try await peers.ask(receiver, "jobs that were moved") { try await $0.call(Calls.confirm, ids) }
        try await forgetMoved(ids)
      } catch {
        core.logger.debug(
          "cannot reach a node to which jobs were moved", metadata: ["node": "\(receiver)", "reason": "\(error)"])
      }
    }
    return outgoing.hasMoved
  }
}

extension TransferBatch {
  /// The response of a node that has nothing of the runner.
  static var empty: TransferBatch { TransferBatch(offers: [], activity: GiverActivity(running: [], hasBacklog: false)) }
}

extension Job {
  /// The approximate size on the wire, ignoring a few numbers and names.
  fileprivate var bytes: Int {
    environment.reduce(payload.utf8.count + callerID.utf8.count + contextID.utf8.count) {
      $0 + $1.key.rawValue.utf8.count + $1.value.utf8.count
    }
  }
}
