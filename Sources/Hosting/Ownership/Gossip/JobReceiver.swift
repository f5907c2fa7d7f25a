import Cluster
import EventLoop
import Logging

/// The receiver's side of `JobTransfer.swift`: pulls a runner's jobs from its previous owner. No local job overtakes
/// one that still waits there, and jobs that still run there occupy slots here.
actor JobReceiver: NodeActor {
  nonisolated let core: NodeCore
  private let store: any FullEmbeddedStore
  private let staged: StagedJobs
  /// Passes on jobs whose runner has left this node again.
  private let forwarder: JobGiver
  private let duplicates: DuplicateJobs
  private let names: NameReservations
  private let retries: TransferRetries
  private let tasks: BackgroundTasks
  /// The pulls in progress, each with the calls that wait for its end.
  private var pulls: [Backlog.Transfer: (runner: Runner, task: Task<Void, Never>, ended: Waiters)] = [:]
  /// Why each overdue pull is stuck.
  private var stalls: [Backlog.Transfer: String] = [:]
  /// For each staged job that is running: its uploaded artifacts, and its start by this node's clock.
  private var attempts: [TransferID: (artifacts: String?, start: Timestamp)] = [:]

  init(
    _ core: NodeCore, _ store: any FullEmbeddedStore, _ staged: StagedJobs, _ forwarder: JobGiver,
    _ duplicates: DuplicateJobs, _ names: NameReservations
  ) {
    self.core = core
    self.store = store
    self.staged = staged
    self.forwarder = forwarder
    self.duplicates = duplicates
    self.names = names
    retries = TransferRetries(core.lifecycle, on: core.loop)
    tasks = BackgroundTasks(on: core.loop)
  }

  /// How long a transfer that makes no progress may block local jobs from starting.
  private static var patience: Duration { .seconds(30) }

  /// The transfers that have made no progress for that long.
  var problems: [Problem] {
    stalls.map { transfer, reason in
      Problem(
        .transferFailing, subject: transfer.runner.rawValue, runner: transfer.runner,
        cause:
          "its waiting jobs cannot move from \(transfer.giver) to \(node), and newer ones overtake them: \(reason)",
        remedy: "correct that cause; the nodes keep trying")
    }
  }

  /// Resumes the transfers that were undecided before a restart.
  func restore(_ jobs: [IncomingJob]) async {
    await staged.restore(jobs)
    if !jobs.isEmpty { await retries.start { await self.claimStaged() } }
  }

  /// Stops all pulls at shutdown.
  func close() async {
    await retries.close()
    await tasks.cancelAndWait()
  }

  // MARK: Pulling

  /// Pulls a runner's jobs at its previous owner's request. Returns when they have arrived and none runs there any
  /// more.
  func receive(_ name: RunnerName, epoch: UInt64, from giver: NodeName) async throws(SupervisorError) {
    try core.lifecycle.refuseIfStopping()
    let runner = try await local.runner(name)
    guard runner.epoch >= epoch else { throw SupervisorError.runnerNotFound(name) }
    await beginPull(runner, from: giver)
    let transfer = Backlog.Transfer(runner: name, giver: giver)
    while let ended = pulls[transfer]?.ended,
      await ended.waitUnlessCancelled(while: { pulls[transfer]?.ended === ended })
    {}
  }

  /// Starts pulling a runner's jobs from a giver, unless that is already in progress.
  /// - Parameter hasRates: whether the queue already counts the starts that the giver has made.
  func beginPull(_ runner: Runner, from giver: NodeName, hasRates: Bool = false) async {
    let transfer = Backlog.Transfer(runner: runner.name, giver: giver)
    if let pull = pulls[transfer], pull.runner !== runner {
      // The pull belongs to an earlier `Runner` actor: the runner has left this node and come back since it began.
      pull.task.cancel()
      await pull.task.value
    }
    guard await local.runners[runner.name] === runner else { return }
    // A pull that is waiting for a change would not lift this hold.
    if pulls[transfer] == nil { await runner.queue.begin(transfer) }
    guard pulls[transfer] == nil else { return }
    let task = tasks.start {
      await self.pull(runner, transfer, hasRates: hasRates)
      await self.endPull(runner, transfer)
    }
    pulls[transfer] = (runner, task, Waiters(on: core.loop))
  }

  private func endPull(_ runner: Runner, _ transfer: Backlog.Transfer) async {
    stalls[transfer] = nil
    await runner.queue.setRunning([], at: transfer)
    await runner.queue.end(transfer)
    if pulls[transfer]?.runner === runner { pulls.removeValue(forKey: transfer)?.ended.resumeAll() }
    await forwarder.changed(runner.name)
  }

  private func pull(_ runner: Runner, _ transfer: Backlog.Transfer, hasRates: Bool) async {
    var hasRates = hasRates
    let (giver, queue) = (transfer.giver, runner.queue)
    var request = TransferRequest(runner: runner.name, epoch: runner.epoch, receiver: node)
    var pause = RetryDelay(from: .milliseconds(20), upTo: .seconds(2))
    // Set while no job arrives: the time at which the queue stops waiting for the giver's jobs.
    var deadline: ContinuousClock.Instant?
    var running: [Backlog.Ticket] = []
    while await local.runners[runner.name] === runner, !Task.isCancelled {
      do throws(SupervisorError) {
        if !hasRates { try await FormerOwners(core: core, giver: forwarder).catchUp([queue], with: giver) }
        hasRates = true
        // First resolve the jobs that are still staged from an earlier offer: they precede those that are offered next.
        try await claimStaged(from: giver, of: runner.name)
        let response = try await send(request, to: giver)
        let release = response.waiting
        (request.acknowledged, request.known) = ([], nil)
        let isAwaited = release.activity.hasBacklog && stalls[transfer] == nil
        if isAwaited { await queue.begin(transfer) }
        running = try await tickets(of: Set(release.activity.running), at: giver, known: running)
        // A job that the giver has requeued must hold back the later ones before its slot is free.
        if isAwaited, let first = release.offers.first?.record, let position = first.position {
          let priority = release.offers.map(\.record.priority).max() ?? 0
          await queue.expect(position, priority: priority, of: transfer)
        }
        await queue.setRunning(Set(release.activity.running), at: transfer, tickets: running)
        if !release.activity.hasBacklog {
          (deadline, stalls[transfer]) = (nil, nil)
          await queue.end(transfer)
        }
        if !release.offers.isEmpty || !response.leased.isEmpty {
          guard try await take(response, from: transfer, runner, &request) else {
            throw .store(.unavailable("node \(giver) has not moved the jobs that it offered"))
          }
          (deadline, stalls[transfer]) = (nil, nil)
          pause.reset()
        } else if !release.activity.hasBacklog && release.activity.running.isEmpty {
          return
        } else {
          request.known = release.activity
        }
      } catch {
        // An absent giver calls `receive` again when it returns.
        if !view.isPresent(giver.member) {
          guard !running.isEmpty, await outlastLeases(at: transfer, of: runner) else { return }
          await queue.begin(transfer)
          (request.known, deadline) = (nil, nil)
          continue
        }
        let now = ContinuousClock.now
        if let deadline, deadline < now {
          if stalls.updateValue("\(error)", forKey: transfer) == nil {
            core.logger.warning(
              "starting jobs although earlier ones have not arrived from their runner's former owner",
              metadata: ["runner": "\(runner.name)", "node": "\(giver)", "reason": "\(error)"])
          }
          await queue.end(transfer)
        }
        deadline = deadline ?? now + Self.patience
        guard await view.change(within: pause.next()) else { return }
      }
    }
  }

  private func send(_ request: TransferRequest, to giver: NodeName) async throws(SupervisorError) -> TransferOffer {
    try await peers.ask(giver, within: nil, "the jobs of runner \(request.runner)") {
      try await $0.call(Calls.transfer, request)
    }
  }

  /// Returns the tickets, with their limits, of jobs that a giver still runs. Asks it only for those not yet known.
  private func tickets(of ids: Set<JobID>, at giver: NodeName, known: [Backlog.Ticket]) async throws(SupervisorError)
    -> [Backlog.Ticket]
  {
    let new = try await Backlog.Ticket.started(Array(ids.subtracting(known.map(\.id)))) {
      [peers] (id) async throws(SupervisorError) in
      try await peers.ask(giver, "job \(id)") { try await $0.call(Calls.details, (id, of: .all)).record }
    }
    return known.filter { ids.contains($0.id) } + new
  }

  /// Keeps the slots of the jobs that a stopped giver has left with remote workers, until their leases must have expired.
  /// - Returns: whether the giver has returned by then.
  private func outlastLeases(at transfer: Backlog.Transfer, of runner: Runner) async -> Bool {
    let giver = transfer.giver.member
    guard [.remote, .both].contains(runner.settings.workers), view.ownership.members[giver]?.state == .left else {
      return false
    }
    await runner.queue.end(transfer)
    let expiry = ContinuousClock.now + .seconds(runner.settings.leaseSeconds)
    while !view.isPresent(giver) {
      guard expiry > .now, await view.change(within: expiry - .now) else { return false }
    }
    return true
  }

  /// Counts the jobs of an earlier instance of a runner against their limits, until each has ended.
  private func countLimits(of ids: [JobID], heldBy instance: Runner, for runner: Runner) async {
    for id in ids {
      tasks.start {
        if (try? await instance.attemptEndsJob(id)) == true { await runner.queue.vacate(id, of: runner.name) }
      }
    }
    repeat {
      do throws(SupervisorError) {
        return await runner.queue.countElsewhere(try await Backlog.Ticket.started(ids, in: store))
      } catch {
        core.loop.taskFailures.noteRetry(to: "read the limits of running jobs", "\(error)")
        core.logger.warning(
          "cannot read the limits of running jobs, trying again",
          metadata: ["runner": "\(runner.name)", "reason": "\(error)"])
      }
    } while (try? await core.loop.sleep(for: .seconds(1))) != nil
  }

  /// Copies the files of offered jobs, and tells the giver which jobs have to stay.
  /// - Returns: those that can move.
  private func gatherFiles(of offered: [IncomingJob], in transfer: Backlog.Transfer) async throws(SupervisorError)
    -> [IncomingJob]
  {
    let giver = transfer.giver
    do throws(SupervisorError) {
      try await files.gather(for: offered.map(\.record.job), from: giver)
      return offered
    } catch {
      guard !error.isUnreachable, view.ownership.supports(.declinedOffers, giver) else { throw error }
    }
    var (jobs, declined): ([IncomingJob], [DeclinedOffer]) = ([], [])
    // The members of an array share their files.
    var failures: [[String]: SupervisorError] = [:]
    for job in offered {
      let sets = Array(job.record.job.attachments.fileSets)
      do throws(SupervisorError) {
        if let known = failures[sets] { throw known }
        try await files.gather(for: [job.record.job], from: giver)
        jobs.append(job)
      } catch {
        if error.isUnreachable || Task.isCancelled { throw error }
        failures[sets] = error
        declined.append(DeclinedOffer(job: job.record.job.id, reason: "\(error)"))
      }
    }
    try await peers.ask(giver, "the jobs of runner \(transfer.runner)") { [declined] in
      try await $0.call(Calls.decline, (declined, of: transfer.runner))
    }
    return jobs
  }

  /// Stages the offered jobs, claims them from the giver, and admits those that it moved.
  /// - Returns: whether any job has moved or was declined.
  private func take(
    _ response: TransferOffer, from transfer: Backlog.Transfer, _ runner: Runner, _ request: inout TransferRequest
  ) async throws(SupervisorError) -> Bool {
    let release = response.waiting
    var jobs = release.offers.enumerated().map { index, offer in
      IncomingJob(
        transfer: offer.transfer, record: offer.record, giver: transfer.giver,
        history: release.histories.isEmpty ? "" : release.histories[index],
        pieces: release.pieces.isEmpty ? [] : release.pieces[index])
    }
    jobs = try await gatherFiles(of: jobs, in: transfer)
    let hasDeclined = jobs.count < release.offers.count
    try await files.gather(for: response.leased.map(\.record.job), from: transfer.giver)
    for offer in response.leased {
      if let id = offer.artifacts { try await files.gather(id, of: runner.name, from: transfer.giver) }
      let start = Timestamp(milliseconds: store.time.now.milliseconds - Int64(offer.milliseconds))
      attempts[offer.transfer] = (offer.artifacts, start)
      jobs.append(
        IncomingJob(
          transfer: offer.transfer, record: offer.record, giver: transfer.giver, history: offer.history,
          pieces: offer.pieces))
    }
    do throws(SupervisorError) { try await staged.add(stagingOutput(of: jobs)) } catch {
      for job in jobs { attempts[job.transfer] = nil }
      try? await store.drop(jobs.map(\.transfer))
      throw error
    }
    await retries.start { await self.claimStaged() }
    await names.announce(jobs.map(\.record.job))
    let ids = jobs.map(\.transfer)
    let verdicts = try await claim(ids, from: transfer.giver)
    // The queue starts none of these jobs before the call of `advance` below. They can therefore be admitted
    // concurrently and in any order, which lets them share commits.
    try await withEach(Array(zip(ids, verdicts))) { [self] (id, isMoved) async throws(SupervisorError) in
      try await resolve(id, isMoved: isMoved)
    }
    request.acknowledged = zip(ids, verdicts).filter(\.1).map(\.0)
    // Tell the queue up to which rank the giver's jobs have all arrived, so that it may start jobs up to there.
    // That range ends before the first staged job that was not moved.
    let arrived = zip(jobs, verdicts).prefix { $0.1 }.map(\.0.record).filter { $0.status == .queued }
    if let position = arrived.last?.position, let priority = arrived.map(\.priority).min() {
      await runner.queue.advance(transfer, to: position, priority: priority)
    }
    return hasDeclined || !request.acknowledged.isEmpty
  }

  /// Copies the output that was too large for an offer, and returns the jobs without the placeholders for it.
  private func stagingOutput(of offered: [IncomingJob]) async throws(SupervisorError) -> [IncomingJob] {
    var jobs = offered
    for (index, job) in offered.enumerated() where job.pieces.first?.isPlaceholder == true {
      let id = job.record.job.id
      var next: PiecePlace? = .start
      while let place = next {
        let page = try await peers.ask(job.giver, "the output of job \(id)") {
          try await $0.call(Calls.outputPage, (of: id, from: place))
        }
        try await mappingStoreErrors(await store.stage(page.pieces, of: job.transfer))
        if page.completes { jobs[index].pieces.removeFirst() }
        next = page.next
      }
    }
    return jobs
  }

  // MARK: Decisions

  /// Admits staged jobs that the giver confirms as moved.
  func confirm(_ ids: [TransferID]) async throws(SupervisorError) {
    guard core.lifecycle.opened != nil else { throw SupervisorError.joining }
    let ordered = await staged.incoming.inQueueOrder(ids)
    if let error = await resolveInOrder(ordered.map { ($0, true) }).first { throw error }
  }

  /// Asks the givers of all staged jobs for their decisions, and returns whether any job is still staged.
  private func claimStaged() async -> Bool {
    for giver in await staged.incoming.givers.sorted() {
      do {
        try await claimStaged(from: giver)
      } catch {
        core.logger.debug(
          "cannot reach a node that may have moved jobs here",
          metadata: ["node": "\(giver)", "reason": "\(error)"])
      }
    }
    return await staged.incoming.count > 0
  }

  /// Asks one giver whether it has moved the jobs that are staged here, and admits or discards each accordingly.
  private func claimStaged(from giver: NodeName, of runner: RunnerName? = nil) async throws(SupervisorError) {
    let ids = await staged.incoming.unresolved(from: giver, of: runner)
    guard !ids.isEmpty else { return }
    let verdicts = try await claim(ids, from: giver)
    if let error = await resolveInOrder(Array(zip(ids, verdicts))).first { throw error }
  }

  /// Returns for each transfer whether the giver has moved its job.
  private func claim(_ ids: [TransferID], from giver: NodeName) async throws(SupervisorError) -> [Bool] {
    let verdicts = try await peers.ask(giver, "the outcome of job transfers") { try await $0.call(Calls.claim, ids) }
    guard ids.count == verdicts.count else { throw .nodeUnavailable(nil, "the response has the wrong number of jobs") }
    return verdicts
  }

  /// Resolves transfers one at a time, in the order given. The order matters: unless a pull holds the queue back, it
  /// starts each job as soon as it is admitted.
  /// After a failure the later jobs of that runner stay staged.
  /// - Returns: the errors.
  private func resolveInOrder(_ decisions: [(TransferID, Bool)]) async -> [SupervisorError] {
    var errors: [SupervisorError] = []
    var blocked: Set<RunnerName> = []
    for (id, isMoved) in decisions {
      guard let job = await staged.incoming[id] else { continue }
      let runner = job.record.job.runner
      guard !blocked.contains(runner) else { continue }
      await resumePull(of: runner, from: job.giver)
      do { try await resolve(id, isMoved: isMoved) } catch {
        errors.append(error)
        blocked.insert(runner)
      }
    }
    return errors
  }

  /// Restarts the pull from a giver that is a live member again, before its staged jobs are admitted. The giver may be
  /// running, or have requeued, a job that precedes them, and the pull makes the queue wait for that job.
  private func resumePull(of name: RunnerName, from giver: NodeName) async {
    guard pulls[Backlog.Transfer(runner: name, giver: giver)] == nil, view.isPresent(giver.member),
      (try? core.lifecycle.refuseIfStopping()) != nil, let runner = await local.runners[name]
    else { return }
    await beginPull(runner, from: giver)
  }

  /// Admits or discards a staged job as the giver decided; returns once that is committed.
  private func resolve(_ id: TransferID, isMoved: Bool) async throws(SupervisorError) {
    let runner = await staged.incoming[id]?.record.job.runner
    try await staged.resolve(id) { [self] (job) async throws(SupervisorError) in
      if isMoved { try await admit(job) } else { try await mappingStoreErrors(await store.drop([id])) }
    }
    attempts[id] = nil
    if let runner { await forwarder.changed(runner) }
  }

  private func admit(_ job: IncomingJob) async throws(SupervisorError) {
    let name = job.record.job.runner
    let isRemoved = try await forwarder.expectJob(of: name)
    let creation = try await mappingStoreErrors(await duplicates.resolver.admit(job, to: store))
    let record: JobRecord
    switch creation {
    case .created(let created): record = created
    case .existed(var present):
      if present.status == .created, job.record.status == .queued {
        // The client created the same job here too, but had started it on the giver. That start was acknowledged to the
        // client, so the local copy must be queued.
        let generation = await local.runners[name]?.queue.generation ?? 0
        present = try await mappingStoreErrors(
          await store.transition(present.job.id, .enqueue(at: .now, generation: generation)))
      }
      try await mappingStoreErrors(await store.drop([job.transfer]))
      record = present
    }
    if record.status == .running, record.lease != nil, record.lease == job.record.lease {
      try await resumeLease(of: record, arrivedAs: job.transfer)
    }
    await duplicates.check(record.job.id)
    if let runner = await local.runners[name] {
      if let ticket = Backlog.Ticket(record) { await runner.queue.enqueue(ticket) }
    } else if isRemoved, await forwarder.newOwner(of: name) == nil {
      await local.ends.fail(record.job.id, "its runner \(name) was removed", .runnerRemoved)
    }
  }

  private func resumeLease(of admitted: JobRecord, arrivedAs transfer: TransferID) async throws(SupervisorError) {
    let (job, attempt) = (admitted.job, attempts[transfer])
    if let id = attempt?.artifacts { try await files.attach(artifacts: id, to: job.id, attempt: admitted.attempt) }
    var record = try await mappingStoreErrors(await store.record(job.id))
    guard record.status == .running, await !local.held.contains(job.id) else { return }
    if let attempt { record.startedAt = attempt.start }
    var runner = await local.runners[job.runner]
    if runner == nil { runner = await forwarder.instance(of: job.runner) }
    // The runner is returning to this node. The admission is repeated.
    if runner == nil, !view.isRemoved(job.runner) { throw .runnerNotFound(job.runner) }
    await runner?.resume(Backlog.Ticket(started: record), record)
  }

  // MARK: Returning runners

  /// Reloads the backlog of a runner that has returned to this node; the queue starts no job until then.
  ///
  /// Each time this node acquires the runner, it creates a new `Runner` actor (an instance). Jobs that earlier
  /// instances still run occupy slots of the new one until they end.
  func reloadReturned(_ runner: Runner, from previous: Runner?) async {
    // Several earlier instances of the runner may still hold jobs.
    var instances = await local.held.runners.filter { $0.name == runner.name && $0 !== runner }
    if let previous, !instances.contains(where: { $0 === previous }) { instances.append(previous) }
    var running: [(instance: Runner, jobs: [JobID])] = []
    for instance in instances {
      var jobs: [JobID] = []
      for (id, attempt) in await instance.running where await !runner.queue.knows(id) {
        jobs.append(id)
        await runner.queue.occupy(id, of: runner.name, in: attempt.ticket.window)
      }
      running.append((instance, jobs))
    }
    tasks.start { [running] in
      for (instance, jobs) in running {
        await self.countLimits(of: jobs, heldBy: instance, for: runner)
      }
      await runner.queue.read(runner.name)
      // The runner may have left again and returned as a new instance.
      guard await self.local.runners[runner.name] === runner else { return }
      await runner.queue.markLoaded(runner.name)
      _ = await running.concurrentMap { instance, jobs in
        _ = await jobs.concurrentMap { id in
          // A job that the old instance has requeued goes first.
          if (try? await instance.attemptEndsJob(id)) == false { await runner.queue.read(runner.name) }
          await runner.queue.vacate(id, of: runner.name)
        }
        // A call that found the old instance may still have been storing a job.
        await instance.idle()
        await runner.queue.read(runner.name)
      }
    }
    // Another runner that has left may still execute a job of this one, and would requeue it in a closed queue.
    for id in await local.held.jobs(lentBy: runner.name) {
      guard let holder = await local.held.holder(of: id), holder.queue !== runner.queue else { continue }
      tasks.start {
        guard (try? await holder.attemptEndsJob(id)) == false else { return }
        await runner.queue.read(runner.name)
      }
    }
  }
}

extension JobRecord {
  fileprivate var priority: Int { job.options?.priority ?? 0 }
}
