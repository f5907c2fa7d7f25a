import Cluster
import Distributed

// Figures about the whole cluster. Each names the nodes whose part is missing.

extension RunnerRegistry {
  private static var patience: Duration { .seconds(2) }

  /// Calls one node for each store.
  /// - Throws: only if there is a single store.
  func askStores<Value: Sendable>(_ body: @escaping @Sendable (NodeSupervisor) async throws -> Value)
    async throws(SupervisorError) -> Router.Answers<Value>
  {
    guard routing.storeHasAllJobs else { return await router.askMembers(within: Self.patience, body) }
    return Router.Answers(values: [try await router.ask(node, "jobs", body)])
  }

  /// Counts the matching jobs by state. Each store may stop at `query.limit` for each state.
  package func count(_ query: JobQuery) async throws(SupervisorError) -> (jobs: JobCounts, unreachable: [NodeName]) {
    let answers = try await askStores { try await $0.countJobs(query) }
    return (answers.values.reduce(JobCounts(), +), answers.unreachable)
  }

  /// Finds the oldest job at the head of a queue.
  /// - Parameter runners: `nil` for all.
  package func oldestWait(of runners: [RunnerName]?) async -> (wait: QueueWait?, unreachable: [NodeName]) {
    let owners = Array(owners(of: runners))
    let answers = await router.askAll(owners, within: Self.patience) { try await $0.oldestWait(of: runners) }
    return (answers.values.compactMap(\.self).max { $0.milliseconds < $1.milliseconds }, answers.unreachable)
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

  /// Lists remote workers by runner and name. Former owners are asked too, because they may still hold leases.
  /// - Parameter runners: `nil` for all.
  package func workers(of runners: [RunnerName]?) async -> (workers: [WorkerStatus], unreachable: [NodeName]) {
    let nodes = Array(owners(of: runners).union(view.ownership.peers + [node]))
    let answers = await router.askAll(nodes, within: Self.patience) { try await $0.workers(of: runners) }
    let merged = Dictionary(answers.values.joined().map { ($0.id, $0) }, uniquingKeysWith: { $0.merging($1) })
    let workers = merged.values.filter { isKnown($0.id.runner) }
    return (workers.sorted { ($0.id.runner, $0.id.name) < ($1.id.runner, $1.id.name) }, answers.unreachable)
  }

  private func owners(of runners: [RunnerName]?) -> Set<NodeName> {
    Set((runners ?? view.names).compactMap { view.claim(of: $0)?.ownerName })
  }
}
