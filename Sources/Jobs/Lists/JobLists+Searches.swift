import Cluster
import EventLoop
import ExactText
import Gossip

// Counts and searches across all stores. Each names the nodes whose part is missing.

extension JobLists {
  /// Returns those of the jobs whose latest attempt ran on the node or worker with this name.
  /// - Parameter stores: the nodes that listed the jobs.
  package func jobs(among ids: [JobID], executedBy name: String, in stores: [NodeName]) async throws(SupervisorError)
    -> Set<JobID>
  {
    guard !ids.isEmpty else { return [] }
    let answers = await router.askAll(stores) { try await $0.call(Calls.executionSites, ids) }
    var sites: [JobID: String] = [:]
    for answer in answers.values {
      for case (let id, let site?) in zip(ids, answer) { sites[id] = site }
    }
    // The rest were moved or deleted meanwhile.
    let rest = ids.filter { sites[$0] == nil }
    let found = try await rest.concurrentMapUntilFailure(atOnce: 64) { (id) async throws(SupervisorError) -> String? in
      do throws(SupervisorError) { return try await self.routing.details(id, of: .all).history.executionSite } catch {
        guard case .store(.notFound) = error else { throw error }
        return nil
      }
    }
    for (id, site) in zip(rest, found) { sites[id] = site }
    return Set(ids.filter { sites[$0]?.isExactly(name) == true })
  }

  private static var patience: Duration { .seconds(2) }

  /// Calls one node for each store.
  /// - Throws: only if there is a single store.
  package func askStores<Value: Sendable>(_ body: @escaping @Sendable (Peer) async throws -> Value)
    async throws(SupervisorError) -> Router.Answers<Value>
  {
    try await routing.askStores(within: Self.patience, body)
  }

  /// Waits for the jobs that are between two stores, and returns the nodes at which some may not have arrived.
  func awaitArrivals(of runner: RunnerName?) async -> [NodeName] {
    let late = await router.askAll(view.ownership.present) {
      try await $0.call(Calls.awaitArrivals, runner) ? nil : $0.name
    }
    return late.values.compactMap(\.self) + late.unreachable
  }

  /// Counts the matching jobs by state. Each store may stop at `query.limit` for each state.
  package func count(_ query: JobQuery) async throws(SupervisorError) -> (jobs: JobCounts, unreachable: [NodeName]) {
    let answers = try await askStores { try await $0.call(Calls.countJobs, query) }
    return (answers.values.reduce(JobCounts(), +), answers.unreachable)
  }

  /// Returns the newest matching jobs that failed or timed out, with their errors.
  package func failedJobs(_ query: JobQuery) async throws(SupervisorError) -> (
    jobs: [JobRecord], unreachable: [NodeName]
  ) {
    var query = query
    (query.status, query.parts) = (.failed, .result)
    let failed = try await self.query(query)
    if failed.next != nil { query.createdFrom = failed.jobs.last?.createdAt }
    query.status = .timeout
    let timedOut = try await self.query(query)
    let jobs = (failed.jobs + timedOut.jobs).sorted { $0.createdAt > $1.createdAt }
    return (Array(jobs.prefix(query.limit)), failed.unreachable + timedOut.unreachable)
  }

  /// Returns the only or closing jobs of a template's latest runs, newest first, without payloads and output.
  package func latestRuns(
    of name: TemplateName, limit: Int, runners: Set<RunnerName>?, where isMatch: @Sendable (JobRecord) -> Bool
  ) async throws(SupervisorError) -> (runs: [JobRecord], unreachable: [NodeName]) {
    var filter = JobQuery(limit: limit, parts: [.environment, .error])
    (filter.contextID, filter.runners) = (TemplateRun.context(of: name), runners)
    var (found, unreachable): ([JobRecord], Set<NodeName>) = ([], [])
    repeat {
      let page = try await query(filter)
      // Any job may name this context.
      found += page.jobs.filter {
        $0.job.runMark?.template == ExactText(name.rawValue) && $0.job.runMark?.role != .step && isMatch($0)
      }
      unreachable.formUnion(page.unreachable)
      (filter.cursor, filter.limit) = (page.next, 1000)
    } while filter.cursor != nil && found.count < limit && !Task.isCancelled
    return (Array(found.prefix(limit)), unreachable.sorted())
  }

  /// Returns the watched jobs that depend on job `id`, sorted by id, from all nodes that respond in time.
  /// - Parameter limit: the maximum number of jobs to return.
  package func dependents(of id: JobID, limit: Int) async -> [JobDependent] {
    await searchDependents(of: id, limit: limit).found
  }

  /// Like `dependents`, and also returns the nodes that may have more.
  package func searchDependents(of id: JobID, limit: Int) async -> (found: [JobDependent], unreachable: [NodeName]) {
    let answers = await router.askMembers(within: .milliseconds(500)) {
      try await $0.call(Calls.dependents, (id, limit))
    }
    // A node without a store of its own watches jobs only while it owns their runner.
    let unreachable = answers.unreachable.filter { node in
      routing.reader(of: node) == node || view.ownership.claims.values.contains { $0.owner == node.member }
    }
    return (Array(answers.values.flatMap(\.self).sorted { $0.id < $1.id }.prefix(limit)), unreachable)
  }
}
