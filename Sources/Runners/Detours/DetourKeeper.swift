import EventLoop

/// What is known of the nodes and workers that could execute a queue's jobs. Call it on the loop.
package protocol SiteDirectory: AnyObject, Sendable {
  /// The sites that may execute such a job, busy or not.
  func eligibleSites(for work: WorkKind, of runner: Runner) -> Set<WorkSite>
  /// Whether a site reports that it cannot start such a job.
  func isBroken(_ place: Detours.Place) -> Bool
  /// Whether a node was forgotten or replaced.
  func isRemoved(_ node: NodeName) -> Bool
}

/// Feeds the outcomes of attempts to the `Detours` and `FailurePatterns` of this node's queues, and applies the bars.
package actor DetourKeeper {
  private struct Entry {
    let queue: JobQueue
    var runners: [RunnerName: Runner] = [:]
    var detours = Detours()
    var declined = DeclinedJobs()
  }

  private nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let node: NodeName
  private weak var directory: (any SiteDirectory)?
  private var entries: [ObjectIdentifier: Entry] = [:]
  private var patterns = FailurePatterns()
  /// Signalled when this node has given back a job of its own.
  package nonisolated let ownFailures: ChangeSignal

  init(node: NodeName, on loop: EventLoop) {
    self.node = node
    self.loop = loop
    ownFailures = ChangeSignal(on: loop)
  }

  package func use(_ directory: any SiteDirectory) { self.directory = directory }

  /// Returns whether a job that could not be started returns to its queue for another site.
  func divert(_ record: JobRecord, of runner: Runner, _ fault: StartFault, cause: String) -> Bool {
    let place = place(of: record, runner)
    let eligible = directory?.eligibleSites(for: place.work, of: runner) ?? []
    let text = "\(name(of: place.site)) could not start a job: \(cause)"
    let returns = change(runner) {
      $0.noteFailedStart(of: record.job.id, at: place, fault, cause: text, eligible: eligible, now: .now)
    }
    if returns, place.site == .owner { ownFailures.signal() }
    return returns
  }

  /// Returns whether a job that a worker has declined returns to its queue.
  func decline(_ record: JobRecord, of runner: Runner, patience: Duration, cause: String) -> Bool {
    let (place, key, id) = (place(of: record, runner), ObjectIdentifier(runner.queue), record.job.id)
    var entry = entries.removeValue(forKey: key) ?? Entry(queue: runner.queue)
    entry.runners[runner.name] = runner
    let sites = entry.declined.decline(
      id, at: place, patience: patience, cause: "\(name(of: place.site)) declined it: \(cause)",
      eligible: directory?.eligibleSites(for: place.work, of: runner) ?? [], now: .now)
    entries[key] = entry
    runner.queue.assumeIsolated { $0.setDecliners(sites, of: id) }
    return !sites.isEmpty
  }

  private func forgetDecliners(of id: JobID, in queue: JobQueue) {
    guard entries[ObjectIdentifier(queue)]?.declined.forget(id) == true else { return }
    queue.assumeIsolated { $0.setDecliners([], of: id) }
  }

  /// Notes what becomes of a job after an attempt.
  func noteEnd(of record: JobRecord, on runner: Runner, _ report: AttemptReport, _ step: JobTransition) {
    if entries.isEmpty, patterns.isEmpty, report.end.isSuccess { return }
    let (place, key) = (place(of: record, runner), ObjectIdentifier(runner.queue))
    let earlier = step.isEnd ? entries[key]?.detours.forget(record.job.id) : nil
    if step.isEnd || report.end != .released { forgetDecliners(of: record.job.id, in: runner.queue) }
    guard case .finished(let outcome) = report.end, report.startFault == nil else { return }
    entries[key]?.detours.noteRun(at: place)
    guard runner.workers == .cluster else { return }
    let isRepeat = patterns.isRepeatedFailure(of: record.job.id, isSuccess: outcome.isSuccess, now: .now)
    if outcome.isSuccess { return patterns.noteSuccess(at: place, after: earlier ?? []) }
    if !isRepeat { patterns.noteFailure(at: place, now: .now) }
    if case .retryAfterBackoff(_, let due, let now) = step {
      noteRetry(of: record, on: runner, in: now.duration(to: due))
    }
  }

  /// Makes the next attempt of a cluster runner's job prefer another node than that of `record`.
  func noteRetry(of record: JobRecord, on runner: Runner, in delay: Duration) {
    let place = place(of: record, runner)
    let eligible = directory?.eligibleSites(for: place.work, of: runner) ?? []
    change(runner) { $0.noteRetry(of: record.job.id, after: place, due: .now + delay, eligible: eligible, now: .now) }
  }

  /// Forgets a job that has left its queue without an attempt.
  func forget(_ id: JobID, in queue: JobQueue) {
    entries[ObjectIdentifier(queue)]?.detours.forget(id)
    forgetDecliners(of: id, in: queue)
  }

  package func review() {
    patterns.expire(now: .now)
    guard let directory else { return }
    patterns.forget { if case .peer(let name) = $0 { directory.isRemoved(name) } else { false } }
    for (key, entry) in entries {
      var (detours, declined) = (entry.detours, entry.declined)
      let eligible = { (work: WorkKind) -> Set<WorkSite> in
        entry.runners[work.runner].map { directory.eligibleSites(for: work, of: $0) } ?? []
      }
      detours.review(now: .now, eligible: eligible, isBroken: { directory.isBroken($0) })
      let reopened = declined.review(
        now: .now, eligible: eligible, isKnown: { id in entry.queue.assumeIsolated { $0.knows(id) } })
      entries[key]?.detours = detours
      entries[key]?.declined = declined
      if detours.isEmpty && declined.isEmpty || entry.queue.assumeIsolated({ $0.isClosed }) { entries[key] = nil }
      entry.queue.assumeIsolated { $0.clearDecliners(of: reopened) }
      entry.queue.assumeIsolated { [bars = detours.bars] in $0.setBars(bars) }
    }
  }

  /// The kinds of job that this node has just failed to start.
  package var ownPauses: [WorkKind] {
    entries.values.flatMap { $0.detours.pauses.filter { $0.site == .owner && $1.isActive }.map(\.key.work) }
  }

  /// Why a waiting job is kept from some sites.
  package func cause(for job: Job, of runner: Runner) -> String? {
    let work = WorkKind(job, takenBy: runner.name)
    let entry = entries[ObjectIdentifier(runner.queue)]
    return entry?.declined.cause(for: job.id) ?? entry?.detours.cause(for: job.id, work)
  }

  package var problems: [Problem] {
    var problems = patterns.suspects.map { site, cause in
      Problem(
        .nodeFailsJobs, subject: name(of: site), cause: cause,
        remedy: "compare the node with its peers, using the jobs' errors; `cluster drain` keeps jobs from it meanwhile")
    }
    // Nodes report their own faults.
    for entry in entries.values {
      for (place, pause) in entry.detours.pauses where pause.failedAt.duration(to: .now) < .seconds(60) {
        guard case .worker(let worker) = place.site else { continue }
        problems.append(
          Problem(
            .nodeUnhealthy, subject: worker.rawValue, runner: place.work.runner, cause: pause.cause,
            remedy: "repair the worker; it returns to work by itself"))
      }
    }
    return problems
  }

  private func change<Value>(_ runner: Runner, _ body: (inout Detours) -> Value) -> Value {
    let key = ObjectIdentifier(runner.queue)
    var entry = entries.removeValue(forKey: key) ?? Entry(queue: runner.queue)
    entry.runners[runner.name] = runner
    let value = body(&entry.detours)
    entries[key] = entry
    runner.queue.assumeIsolated { [bars = entry.detours.bars] in $0.setBars(ofHeldJobs: bars) }
    return value
  }

  private func place(of record: JobRecord, _ runner: Runner) -> Detours.Place {
    var site = WorkSite.owner
    if let lease = record.lease, lease.peer?.node != node {
      site = lease.peer.map { WorkSite.peer($0.node) } ?? .worker(lease.worker)
    }
    let work = WorkKind(record.job, takenBy: runner.name)
    return Detours.Place(site: site, work: work)
  }

  private func name(of site: WorkSite) -> String {
    switch site {
    case .owner: node.rawValue
    case .peer(let name): name.rawValue
    case .worker(let name): name.rawValue
    }
  }
}
