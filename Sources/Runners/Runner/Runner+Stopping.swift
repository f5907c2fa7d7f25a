import Cluster
import EventLoop

// Ending attempts early: for a client, at shutdown, or because the node has lost its lease on a shared store.

extension Runner {
  /// The cause to record for a job that is stopped now.
  var stopCause: EndCause { removalReason == nil ? .stopped : .runnerRemoved }

  /// Tells a running job to end and to fail.
  /// - Returns: `false` if the job is not running here, has already ended, or its lease is over. It may be retried
  ///   then, so the caller has to fail it in the store.
  @discardableResult
  package func end(_ id: JobID, reason: String, cause: EndCause = .stopped) async -> Bool {
    guard let attempt = running[id], !attempt.isEnding, await attempt.lease?.hasEnded != true else { return false }
    running[id]?.request(.requested(reason, cause, key: ClusterSystem.origin))
    switch attempt.site {
    case .local(let local, _): local.stop(reason)
    case .fetched: break
    case .leased(let work):
      await work.stop(reason)
      if let peer = work.lease.peer, !attempt.mustFail {
        events.send(.stopRequested(work, token(work.lease, of: id), at: peer))
      }
    }
    return true
  }

  /// Waits until the current attempt of a job is over.
  /// - Returns: whether it has ended the job in the store. It has not if the job never started, was queued again or was
  ///   left to another node.
  package func attemptEndsJob(_ id: JobID) async throws(SupervisorError) -> Bool {
    guard let job = running[id] else { return false }
    let outcome = job.outcome ?? Promise(on: loop)
    running[id]!.outcome = outcome
    guard let hasEnded = await outcome.valueUnlessCancelled() else { throw .store(.cancelled) }
    return hasEnded
  }

  /// Stops a job again after a failed start has put it back. `stop` does that itself, but a forced `stopRunner` or a
  /// cancelled call does not. It has a task of its own because it waits for the store, which may be unavailable.
  func repeatStop(_ request: AttemptStop?, of id: JobID) {
    guard case .requested(let reason, _, let key)? = request else { return }
    ClusterSystem.$origin.withValue(key) {
      _ = Task(executorPreference: loop) { try? await self.stop(id, reason: reason) }
    }
  }

  /// Waits up to `time` for the running jobs during the node's shutdown, then interrupts the rest. The runner's
  /// `onNodeLoss` setting decides whether they are queued again or fail. Leased jobs continue for the next owner.
  func shutDown(within time: Duration) async {
    if await changes.waitUnlessCancelled(while: { !running.isEmpty }, atMost: time) { return }
    isGivingUp = true
    await giveUpAll(.shutdown("the node was stopped"))
    await changes.waitUnlessCancelled(while: { !running.isEmpty }, atMost: execution.stoppingTime)
    for attempt in running.values {
      attempt.local?.stop("the node was stopped")
      await attempt.lease?.end(.detached)
    }
    await changes.wait(while: { !running.isEmpty })
  }

  /// Kills all local jobs immediately, because the node has lost its lease on a shared store. They are queued again as
  /// `onNodeLoss` says. Jobs that have exited keep their results, and leased jobs continue.
  package func killAll(_ reason: String) async { await giveUpAll(.fenced(reason)) }

  /// Whether this very attempt has started and not ended. Attempt numbers repeat after a loss of commits.
  package func isRunning(_ record: JobRecord) -> Bool {
    guard case .running(let held)? = running[record.job.id]?.phase else { return false }
    return held.startedAt == record.startedAt && held.lease?.number == record.lease?.number
  }

  /// Ends an attempt that the store does not attribute to this process, and writes nothing more about it.
  /// - Parameter hasOtherOwner: whether another process has resumed its lease, so that its worker may continue.
  /// - Returns: whether it was still running.
  package func discard(_ record: JobRecord, hasOtherOwner: Bool) async -> Bool {
    let id = record.job.id
    guard isRunning(record), let attempt = running[id], attempt.local != nil || attempt.lease != nil else {
      return false
    }
    logger.warning("ending an attempt that the database does not list for this node", metadata: ["job": "\(id)"])
    running[id]?.phase = .ending
    attempt.local?.stop("the database does not list this attempt", kills: true)
    guard let work = attempt.lease else { return true }
    // A remote worker finds out at its next renewal.
    if let peer = work.lease.peer, !hasOtherOwner {
      events.send(.stopRequested(work, token(work.lease, of: id), at: peer))
    }
    await work.end(.detached)
    return true
  }

  private func giveUpAll(_ stop: AttemptStop) async {
    let isPlanned = if case .shutdown = stop { true } else { false }
    requeuesOnStop = true
    for (id, attempt) in running {
      running[id]?.request(stop)
      if isPlanned { attempt.local?.interrupt(stop.reason) } else { attempt.local?.fence(stop.reason) }
      guard let work = attempt.lease else { continue }
      if isPlanned { await held.noteDetached(work.lease.number) }
      if isPlanned, let peer = work.lease.peer, case .running(let record) = attempt.phase {
        let mayRestart = settings.allowsRestart(of: record.job)
        events.send(.recalled(work, token(work.lease, of: id), from: peer, mayRestart: mayRestart))
      } else {
        await work.end(.detached)
      }
    }
  }

  /// Whether no local job process is running or about to start. Pending store writes do not count.
  package var isQuiescent: Bool { running.values.allSatisfy { $0.local?.isQuiescent ?? true } }

  /// Waits until `isQuiescent` is true or the task is cancelled.
  package func waitUntilQuiescent() async { await changes.waitUnlessCancelled(while: { !isQuiescent }) }
}
