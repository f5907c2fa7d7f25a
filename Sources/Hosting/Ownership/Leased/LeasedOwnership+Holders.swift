import Logging

// Every running job that the store attributes to this process must be held here. No other node recovers such a job, so
// one rule repairs that state, whatever led to it.

extension LeasedOwnership {
  /// Also bounds the delay with which a lease's owner learns of its `RecordedRenewals`.
  private static var holderInterval: Duration { .seconds(4) }
  /// A node that holds no job checks once in this many intervals.
  private static var idleIntervals: Int { 5 }

  /// Runs until it is cancelled.
  func checkHoldersPeriodically() async {
    var (pause, skips) = (Self.holderInterval, 0)
    await services.loop.repeating(every: pause, first: .zero) {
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
    guard mayHoldJobs, let store = services.abilities.shared else { return false }
    do throws(JobStoreError) {
      var unheld: [RunningRow] = []
      for row in try await store.ownRunningRows() {
        guard let holder = await local.held.holder(of: row.id) else {
          unheld.append(row)
          continue
        }
        let work = await holder.running[row.id]?.lease
        if work?.lease.number == row.lease?.number { await work?.note(row.renewals) }
      }
      if !unheld.isEmpty { try await repair(unheld, in: store) }
      return true
    } catch {
      services.logger.debug("cannot check the running jobs, trying again", metadata: ["reason": "\(error)"])
      return false
    }
  }

  /// Without its lease, or while it stops, a node lets go of its leased jobs on purpose.
  private var mayHoldJobs: Bool { !services.lifecycle.isSuspended && services.lifecycle.phase <= .open }

  /// - Parameter rows: most have merely ended since they were read.
  private func repair(_ rows: [RunningRow], in store: any ClusterStore) async throws(JobStoreError) {
    let records = try await store.confirm(rows)
    if records.isEmpty { return }
    let owners = Dictionary(try await store.ownedRunners().map { ($0.runner.name, $0) }) { $1 }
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
      guard rows.contains(where: { $0.id == record.job.id && $0.session == store.session }) else { continue }
      await hold(for: owned) { await $0.resume(Backlog.Ticket(started: record), record) }
    }
    if !dead.isEmpty {
      services.logger.warning("returning jobs without a process to their owners", metadata: ["jobs": "\(dead.count)"])
      try await store.disown(rows.filter { dead.contains($0.id) })
    }
    _ = await runnerless.map(\.job).concurrentMap(atOnce: 64) { [local] job in
      await local.ends.fail(job.id, "its runner \(job.runner) was removed", .runnerRemoved)
    }
  }
}
