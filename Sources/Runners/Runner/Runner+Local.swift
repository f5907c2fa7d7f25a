import Cluster
import EventLoop

// The owner's side of the attempts that this node executes itself (`LocalSource`).

extension Runner {
  /// How the node's slots count this runner's jobs.
  private nonisolated var claim: SlotClaim {
    SlotClaim(name, clusterOwner: workers == .cluster ? execution.settings.node : nil, size: resources)
  }

  package nonisolated var needsSlots: Bool { execution.slots.allocator.caps(claim) }

  package nonisolated func hasSlot(orWake wake: @escaping @Sendable () -> Void) -> Bool {
    let wanted = claim
    return execution.slots.mayTake(wanted, orWake: wake, while: { self.hasJob(for: wanted) })
  }

  package nonisolated func sizesWithRoom(in offer: SizeOffer, orWake wake: @escaping @Sendable () -> Void)
    -> [ResourceAmounts]
  {
    let runner = SlotClaim(name, clusterOwner: execution.settings.node)
    execution.slots.reserve(offer, for: runner)
    return execution.slots.sizesWithRoom(in: offer, for: runner, orWake: wake) { [queue, name] size in
      queue.assumeIsolated { $0.ownOffers[name]?.sizes.contains(size) == true }
    }
  }

  private nonisolated func hasJob(for wanted: SlotClaim) -> Bool {
    wanted == claim && workers != .remote && queue.assumeIsolated { $0.hasLocalJob(for: name) }
  }

  /// Whether the runner could start a job if a node had a slot for it.
  package var lacksCapacity: Bool {
    guard workers != .remote, queue.assumeIsolated({ $0.hasRoom(for: name) }) else { return false }
    return workers == .cluster || !execution.slots.allocator.hasRoom(for: claim)
  }

  /// Whether a local runner has a job that waits only for this node's resources.
  package var isCrowdedOut: Bool { workers == .local && !resources.isEmpty && lacksCapacity && hasJob(for: claim) }

  /// Takes a slot for a dequeued job, and has it executed.
  func execute(_ ticket: Backlog.Ticket) {
    let slot = execution.slots.take(ticket.shape.map { claim.resized(resources.union($0.resources)) } ?? claim)
    hold(ticket, Attempt(of: name, executor: ticket.executor, resources: slot.resources), in: slot)
  }

  /// - Parameter place: set for a job that follows another in its window.
  func hold(_ ticket: Backlog.Ticket, _ attempt: Attempt, in slot: Slot?, at place: AttemptWindow.Place? = nil) {
    var held = HeldAttempt(ticket)
    held.slot = slot.map { execution.slots.assign($0, to: ticket.id.rawValue) }
    held.site = .local(attempt, Task(executorPreference: loop) { await self.execute(ticket, attempt, at: place) })
    take(ticket, held)
  }

  /// Returns the source of a job that has taken a slot, after holding the jobs that are to follow it there.
  private func source(ofFirst ticket: Backlog.Ticket) -> LocalSource {
    // A job that a restart in place has kept is running already.
    guard case .starting? = running[ticket.id]?.phase, case let tickets = window(behind: ticket, for: nil),
      tickets.count > 1
    else { return LocalSource(ticket, of: self, at: nil) }
    let window = localWindow(of: tickets)
    for (index, next) in tickets.enumerated().dropFirst() {
      hold(next, Attempt(of: name, executor: next.executor), in: nil, at: window[index])
    }
    return LocalSource(tickets[0], of: self, at: window[0])
  }

  private func execute(_ ticket: Backlog.Ticket, _ attempt: Attempt, at place: AttemptWindow.Place?) async {
    // Clear the origin: the execution is not attributed to the caller that freed a slot or enqueued the job.
    await ClusterSystem.$origin.withValue(nil) {
      let source = place.map { LocalSource(ticket, of: self, at: $0) } ?? source(ofFirst: ticket)
      await execution.work.run(attempt, from: source)
      guard let held = running[ticket.id], held.local === attempt else { return }
      if attempt.process != nil, held.isEnding { await gate.capacityFreed() }
      await conclude(ticket)
    }
  }

  /// Records a job's start, and returns what to execute.
  func assign(_ ticket: Backlog.Ticket) async -> Assignment? {
    let id = ticket.id
    guard let start = await recordStarts(onNode: [PlannedStart(ticket: ticket, lease: nil)])[0] else { return nil }
    // A queue on hold starts one trial job, and resumes when that job's command runs.
    var onExec: (@Sendable () -> Void)?
    if await gate.isTrial(id, of: queue) { onExec = { [gate, queue] in gate.assumeIsolated { $0.started(queue, id) } } }
    var assignment = Assignment(start.job, timeoutSeconds: timeoutSeconds(of: start.job), onExec: onExec)
    assignment.attempt = start.record.attempt
    if let limit = execution.maxResultBytes { assignment.maxResultBytes = limit }
    return assignment
  }

  /// Returns the record with which a job has started, until its end is being written.
  package func runningRecord(_ id: JobID) -> JobRecord? {
    if case .running(let record)? = running[id]?.phase { record } else { nil }
  }

  /// Holds a job that the node's previous run has executed, while `body` has its end recorded.
  package func holding(_ record: JobRecord, _ body: @Sendable () async -> Void) async {
    let ticket = Backlog.Ticket(started: record)
    take(ticket)
    running[ticket.id]?.phase = .running(record)
    await queue.resume(ticket, on: name)
    await body()
    await conclude(ticket)
  }

  package func keep(_ pieces: [OutputPiece], of id: JobID) async throws(JobStoreError) {
    guard case .running(let record)? = running[id]?.phase else { return }
    try await store.keep(pieces, of: id, attempt: record.attempt)
  }

  /// Stores the identity of a job's process. After a crash, a process without one is found by its environment.
  func recordProcess(_ pid: Int32, of id: JobID) async {
    guard let found = try? await loop.blocking({ (ProcessTable.entry(pid), ProcessTable.bootID()) }),
      let entry = found.0, !Task.isCancelled, !isSuperseded(id)
    else { return }
    let identity = ProcessIdentity(pid: pid, startTicks: entry.startTicks, bootID: found.1)
    _ = try? await store.transition(id, .spawned(identity, at: .now))
  }

  /// Records the end of an attempt that has no lease.
  /// - Returns: whether it is on disk.
  @discardableResult
  package func finish(_ id: JobID, _ report: AttemptReport) async -> Bool {
    changes.resumeAll()
    if let obstacle = report.obstacle, running[id]?.stop == nil {
      switch obstacle {
      case .fenced: running[id]?.request(.fenced("the lease of its node is over"))
      case .late(let reason):
        await putBack(id, .waits(.store, reason: reason))
        return false
      // Holding the queue would keep its jobs from the other nodes too.
      case .shortage where workers == .cluster: execution.pauseClusterWork(after: obstacle, of: id)
      case .shortage(let error, let user):
        await putBack(id, .waits(.machine(code: error.code, user: user), reason: "\(error)"))
        return false
      }
    }
    if report.end == .fenced { running[id]?.request(.fenced(report.summary ?? "")) }
    guard let sealed = report.isStreamed ? await sealOutput(of: id, report) : report else { return false }
    return await recordEnds([(id, sealed)])[0]
  }

  /// Stores the rest of an output that has no other copy. A job must not complete without it.
  /// - Returns: `nil` if the end is left to the node's next run.
  private func sealOutput(of id: JobID, _ full: AttemptReport) async -> AttemptReport? {
    var report = full
    report.unstored = []
    while !isSuperseded(id) {
      do throws(JobStoreError) { try await keep(full.unstored + [.seal], of: id) } catch {
        if case .unavailable = error, await pauseForStore(id) { continue }
        // The outbox has the output.
        if case .unavailable = error, case .finished = report.end, isGivingUp, execution.outbox != nil { return nil }
        if report.end.isSuccess { report.end = .interrupted("its output could not be stored: \(error)") }
      }
      break
    }
    return report
  }

  /// Undoes a job's start: it returns to the backlog and the attempt does not count.
  func putBack(_ id: JobID, _ cause: NotExecuted) async {
    running[id]?.phase = .notExecuted(.gone)
    while !isSuperseded(id) {
      do throws(JobStoreError) { _ = try await store.transition(id, .putBack(at: .now)) } catch {
        // The shortage may affect the store too. Any other error means that the job has ended or has another owner.
        guard case .unavailable = error, !requeuesOnStop, (try? await loop.sleep(for: .milliseconds(200))) != nil
        else { return }
        continue
      }
      // A removal of the runner has missed the job while it was outside the backlog.
      if let removalReason {
        await ends.fail(id, removalReason, .runnerRemoved)
      } else {
        running[id]?.phase = .notExecuted(cause)
      }
      return
    }
  }
}
