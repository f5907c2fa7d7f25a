import EventLoop
import ExactText
import Logging

/// Searches the `created` jobs of this node's runners for runs that nobody attends to. It depends on no definition, so
/// it also finds the runs of deleted schedules and templates.
struct StoredRuns: Sendable {
  let registry: RunnerRegistry
  let pending: PendingRuns
  let logger: Logger

  private static let interval = Duration.seconds(TestDelays.capped(30))
  private static let orphanTime = min(PendingRuns.patience, interval * 4)
  /// On average, only this many jobs that belong to no run are read in an interval, besides the newest.
  private static let jobsPerInterval = 100

  private struct Findings {
    /// Those of the closing jobs.
    var contexts: Set<ExactText> = []
    /// The other runs that have steps here.
    var withSteps: Set<JobID> = []
    var jobCount = 0

    var hasRuns: Bool { !contexts.isEmpty || !withSteps.isEmpty }
  }

  /// Runs until it is cancelled.
  func run() async {
    var (searched, absent, pause) = (Set<RunnerName>(), [NodeName](), Duration.zero)
    var (next, nextFull) = (ContinuousClock.now, ContinuousClock.now)
    var orphans: [JobID: ContinuousClock.Instant] = [:]
    await registry.loop.repeating("search for pending runs", every: pause, first: .zero, logger: logger) {
      let (start, seen, ownership) = (ContinuousClock.now, registry.view.changeCount, registry.view.ownership)
      let owned = Set(ownership.claims.filter { $0.value.owner == registry.node.member }.keys)
      pause = .seconds(1)
      // A node that fails while it creates a run leaves it partial.
      if ownership.absent != absent { (absent, nextFull) = (ownership.absent, start) }
      var isFull = !owned.isSubset(of: searched)
      if !isFull, start >= next {
        if start >= nextFull { isFull = true } else { isFull = try await search(owned, onlyNewest: true).hasRuns }
        if !isFull { next = start + Self.interval }
      }
      if isFull {
        let found = try await search(owned)
        await pending.poll(found.contexts)
        // Many created jobs make searches rarer.
        pause += (ContinuousClock.now - start) * 50
        orphans = try await stopOrphans(among: found.withSteps, known: orphans)
        (searched, next) = (owned, start + Self.interval)
        nextFull = start + Self.interval * (found.hasRuns ? 0 : found.jobCount / Self.jobsPerInterval)
      }
      if registry.view.changeCount == seen { _ = await registry.view.change(within: max(.zero, next - .now)) }
    }
  }

  private func search(_ runners: Set<RunnerName>, onlyNewest: Bool = false) async throws(SupervisorError) -> Findings {
    if runners.isEmpty { return Findings() }
    var (found, closed) = (Findings(), Set<JobID>())
    var query = JobQuery(limit: onlyNewest ? Self.jobsPerInterval : 1000, parts: [])
    (query.runners, query.status) = (runners, .created)
    repeat {
      let page = try await registry.localJobs.query(query)
      found.jobCount += page.jobs.count
      for job in page.jobs.map(\.job) {
        guard let mark = job.runMark else { continue }
        if mark.role == .step { found.withSteps.insert(mark.run) }
        guard mark.role == .closing else { continue }
        found.contexts.insert(ExactText(job.contextID))
        closed.insert(job.id)
      }
      query.cursor = page.isLast || onlyNewest ? nil : page.positions.last
    } while query.cursor != nil && !Task.isCancelled
    found.withSteps.subtract(closed)
    return found
  }

  /// Stops the created steps of the runs whose closing job has long been gone or over, since nothing would queue them.
  /// - Returns: since when each of the other such runs has been so.
  private func stopOrphans(among runs: Set<JobID>, known: [JobID: ContinuousClock.Instant])
    async throws(SupervisorError) -> [JobID: ContinuousClock.Instant]
  {
    var orphans: [JobID: ContinuousClock.Instant] = [:]
    let over = await Array(runs).concurrentMap(atOnce: 64) { [registry] run -> JobID? in
      do throws(SupervisorError) { return try await registry.jobs.summary(run).status.isFinal ? run : nil } catch {
        return error == .store(.notFound(run)) ? run : nil
      }
    }
    for case let run? in over where !registry.catalog.isHeld {
      let since = known[run] ?? .now
      guard .now - since > Self.orphanTime else {
        orphans[run] = since
        continue
      }
      logger.error("the steps of a run are stopped, because it has ended or is gone", metadata: ["job": "\(run)"])
      try await registry.runControl.stop(steps: registry.runControl.steps(of: run, in: [.created]), of: .all)
    }
    return orphans
  }
}
