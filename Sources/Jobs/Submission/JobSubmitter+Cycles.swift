// Cycle detection for job dependencies: no job may depend on itself, directly or transitively.

extension JobSubmitter {
  /// Bounds on looking up jobs outside the request, so that an unresponsive node does not block a submission.
  private static var maximumLookups: Int { 1000 }
  private static var lookupTimeout: Duration { .seconds(2) }

  /// Refuses a job that is in a dependency cycle or depends on one.
  func refuseCycle(_ job: Job) async throws(SupervisorError) {
    if await !blockedByCycle([job]).isEmpty { throw Self.cycleError }
  }

  static var cycleError: SupervisorError {
    .invalidJob(field: "after", reason: "leads to a dependency cycle, so the job could never start")
  }

  /// Returns the jobs that could never run, because they are in a dependency cycle or depend on one. The search stops
  /// at `maximumLookups` or `lookupTimeout`, so it can miss a cycle through existing jobs.
  func blockedByCycle(_ jobs: [Job]) async -> Set<JobID> {
    var after: [JobID: [JobID]] = [:]
    for job in jobs { if let ids = job.options?.after, !ids.isEmpty { after[job.id] = ids } }
    if after.isEmpty { return [] }
    // A dependency may already exist and itself depend on one of the new jobs.
    var frontier = Array(Set(after.values.joined()).subtracting(jobs.map(\.id)).prefix(Self.maximumLookups))
    var seen = Set(frontier)
    let deadline = ContinuousClock.now + Self.lookupTimeout
    var stored: [JobID: [JobID]] = [:]
    while !frontier.isEmpty, seen.count <= Self.maximumLookups {
      let unknown = frontier.filter { stored[$0] == nil }
      if !unknown.isEmpty { stored.merge(await predecessors(of: unknown, until: deadline)) { $1 } }
      for id in exchange(&frontier, with: []) {
        guard let ids = stored[id], !ids.isEmpty else { continue }
        after[id] = ids
        frontier += ids.filter { after[$0] == nil && seen.insert($0).inserted }
      }
    }
    let entries = after.map { (id: $0.key, dependencies: $0.value) }
    return Set(DependencyOrder(entries).blocked.map { entries[$0].id })
  }

  /// Looks up the dependencies of the unfinished jobs among `ids`. Returns what was found by the deadline.
  /// A shared store may be far away, so it also returns those of the jobs that they wait for.
  private func predecessors(of ids: [JobID], until deadline: ContinuousClock.Instant) async -> [JobID: [JobID]] {
    if let store = core.store.asShared {
      let found = await core.loop.withTimeout(max(.zero, deadline - .now)) { [core] () -> [JobID: [JobID]] in
        do throws(JobStoreError) {
          return try await store.dependencies(startingAt: ids, limit: Self.maximumLookups)
        } catch {
          core.logger.debug("cannot search for a dependency cycle", metadata: ["reason": "\(error)"])
          return [:]
        }
      }
      return found ?? [:]
    }
    enum Answer: Sendable {
      case job(JobID, [JobID])
      case timedOut
    }
    return await withTaskGroup(of: Answer.self) { group in
      for id in ids {
        group.addTask {
          let record = try? await self.routing.record(id, of: .all)
          return .job(id, record?.status.isFinal == false ? record?.job.options?.after ?? [] : [])
        }
      }
      group.addTask {
        try? await self.core.loop.sleep(for: max(.zero, deadline - .now))
        return .timedOut
      }
      var (found, missing): ([JobID: [JobID]], Int) = ([:], ids.count)
      while missing > 0, case .job(let id, let after)? = await group.next() {
        missing -= 1
        if !after.isEmpty { found[id] = after }
      }
      group.cancelAll()
      return found
    }
  }
}
