import Logging

// Every running job that the store attributes to this process must be held here. No other node recovers such a job, so
// one rule repairs that state, whatever led to it. Conversely, every attempt that is held here must have such a row.

extension LeasedOwnership {
  /// Also bounds the delay with which a lease's owner learns of its `RecordedRenewals`.
  private static var holderInterval: Duration { .seconds(4) }
  /// A node that holds no job checks once in this many intervals.
  private static var idleIntervals: Int { 5 }

  /// Runs until it is cancelled.
  func checkHoldersPeriodically() async {
    var (pause, skips) = (Self.holderInterval, 0)
    await core.loop.repeating(every: pause, first: .zero) {
      skips -= 1
      guard await local.held.count > 0 || skips < 0 else { return }
      let start = ContinuousClock.now
      let hasChecked = await checkHolders()
      skips = hasChecked ? Self.idleIntervals - 1 : 0
      // While a long transaction keeps dead rows, the query is slow.
      pause = hasChecked ? min(max(Self.holderInterval, start.duration(to: .now) * 20), .seconds(60)) : .seconds(1)
    }
  }

  /// - Returns: `false` if the check has to be repeated.
  @discardableResult
  func checkHolders() async -> Bool {
    guard mayHoldJobs else { return false }
    do throws(JobStoreError) {
      var unheld: [RunningRow] = []
      var unrecorded: [JobID: JobRecord] = [:]
      for runner in await local.held.runners {
        for record in await runner.runningRecords { unrecorded[record.job.id] = record }
      }
      for row in try await shared.ownRunningRows() {
        if row.session == shared.session, unrecorded[row.id]?.lease?.number == row.lease?.number {
          unrecorded[row.id] = nil
        }
        guard let holder = await local.held.holder(of: row.id) else {
          unheld.append(row)
          continue
        }
        let work = await holder.running[row.id]?.lease
        if work?.lease.number == row.lease?.number { await work?.note(row.renewals) }
      }
      try await discard(Array(unrecorded.values))
      if !unheld.isEmpty { try await repair(unheld) }
      return true
    } catch {
      core.logger.debug("cannot check the running jobs, trying again", metadata: ["reason": "\(error)"])
      return false
    }
  }

  /// Without its lease, or while it stops, a node lets go of its leased jobs on purpose.
  var mayHoldJobs: Bool { isRecovered && !core.lifecycle.isSuspended && core.lifecycle.phase <= .open }

  /// Ends the attempts that the store has lost, or whose ends another owner has taken.
  /// - Parameter suspects: most have merely ended since they were listed.
  private func discard(_ suspects: [JobRecord]) async throws(JobStoreError) {
    var held: [(record: JobRecord, holder: Runner)] = []
    for record in suspects {
      if let holder = await local.held.holder(of: record.job.id), await holder.isRunning(record) {
        held.append((record, holder))
      }
    }
    if held.isEmpty { return }
    let rows = Dictionary(try await shared.confirmedRows(of: held.map(\.record.job.id)).map { ($0.id, $0) }) { $1 }
    for (record, holder) in held {
      let row = rows[record.job.id].flatMap { $0.lease?.number == record.lease?.number ? $0 : nil }
      guard row?.session != shared.session, await holder.discard(record, hasOtherOwner: row != nil) else { continue }
      core.tasks.start { [backlogs] in
        _ = try? await holder.attemptEndsJob(record.job.id)
        await backlogs.reloadPaced([record.job.runner])
      }
    }
  }

  /// - Parameter rows: most have merely ended since they were read.
  private func repair(_ rows: [RunningRow]) async throws(JobStoreError) {
    let records = try await shared.confirm(rows)
    if records.isEmpty { return }
    let owners = Dictionary(try await shared.ownedRunners().map { ($0.runner.name, $0) }) { $1 }
    var (dead, runnerless): (Set<JobID>, [JobRecord]) = ([], [])
    for record in records where await !local.held.contains(record.job.id) && mayHoldJobs {
      guard let owned = owners[record.job.runner] else {
        runnerless.append(record)
        continue
      }
      guard record.lease != nil else {
        dead.insert(record.job.id)
        continue
      }
      guard rows.contains(where: { $0.id == record.job.id && $0.session == shared.session }) else { continue }
      await hold(for: owned) { await $0.resume(Backlog.Ticket(started: record), record) }
    }
    if !dead.isEmpty {
      core.logger.warning("returning jobs without a process to their owners", metadata: ["jobs": "\(dead.count)"])
      try await shared.disown(rows.filter { dead.contains($0.id) })
    }
    _ = await runnerless.map(\.job).concurrentMap(atOnce: 64) { [local] job in
      await local.ends.fail(job.id, "its runner \(job.runner) was removed", .runnerRemoved)
    }
  }
}
