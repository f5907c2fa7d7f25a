import Gossip
import JSONRPC

// What the writers of definitions need to know about the running cluster.

extension RunnerRegistry: CatalogHost {
  package var unreadiness: String? { get async { await membership.unreadiness } }
  package var list: [RunnerName] { runners.list }
  package nonisolated func queue(of name: RunnerName) -> QueueName? { runners.queue(of: name) }
  package func remove(_ name: RunnerName) async throws(SupervisorError) { try await runners.remove(name) }

  /// Whether the cluster has another member.
  package nonisolated var hasPeers: Bool { view.ownership.members.keys.contains { $0 != node.member } }

  /// Whether a node is this one or a known member, which may be down.
  package nonisolated func isMember(_ name: NodeName) -> Bool { view.ownership.isMember(name) }

  /// The runners that may declare resources.
  package nonisolated var sizedRunners: [RunnerName] {
    local.catalog.sized + local.configured.values.filter { !$0.resources.isEmpty }.map(\.name)
  }

  /// The settings that a runner would have on this node with these overrides.
  package nonisolated func settings(of name: RunnerName, queue: QueueName, overrides: RunnerOverrides) -> RunnerSettings
  {
    overrides.applied(to: local.settings(for: name, queue: queue), withheld: [])
  }

  package func ownersSettings(of name: RunnerName) async -> RunnerOverrides? { try? await runners.settings(of: name) }

  /// Returns the runners in the configuration of any member that is up.
  package func configuredRunners() async throws(SupervisorError) -> Set<RunnerName> {
    var names = Set(local.configured.keys)
    for member in view.ownership.members.keys where member != node.member && view.isPresent(member) {
      let theirs = try await router.ask(NodeName(trusted: member.rawValue), "its configured runners") {
        try await $0.call(Calls.configuredRunners)
      }
      names.formUnion(theirs)
    }
    return names
  }

  /// Whether this node's configuration has settings for a runner in this queue.
  package nonisolated func isConfigured(_ name: RunnerName, queue: QueueName) -> Bool {
    local.configured[name]?.queue == queue
  }

  /// Whether a runner's gossiped claim says that it is stopped. The owner is not asked.
  package func isStopped(runner name: RunnerName) async -> Bool { view.claim(of: name)?.state == .stopped }

  /// Says that a runner has, or may have, unfinished jobs; `nil` if it has none.
  package func unfinishedJobs(of name: RunnerName) async throws(SupervisorError) -> String? {
    var filter = JobQuery()
    (filter.runner, filter.limit, filter.parts) = (name, 1, [])
    // This follows a job that moves on between two queries, even into a retry.
    for status in [JobStatus.created, .queued, .running, .queued] {
      filter.status = status
      let page = try await lists.query(filter)
      if !page.jobs.isEmpty { return "it has unfinished jobs" }
      if let node = page.unreachable.first { return "node \(node), which is down, may have unfinished jobs" }
    }
    return nil
  }

  /// Why this node would not run a check beside a service's program; `nil` if it would, or lacks the executor.
  package nonisolated func checkRefusal(of job: Job, queue: QueueName, overrides: RunnerOverrides) -> String? {
    local.execution.executors.checkRefusal(
      of: job, allowed: local.allowedExecutors(of: job.runner, queue: queue, overrides: overrides))
  }

  /// Whether a runner would escape its configured executors in this queue, where its configuration does not apply.
  package nonisolated func shedsExecutors(of name: RunnerName, queue: QueueName) -> Bool {
    local.configured[name].map { $0.executors != nil && $0.queue != queue } ?? false
  }

  /// Collects the members' executors that are exempt from isolation; `nil` if this node isolates no jobs.
  package func exemptExecutors() async -> ExemptExecutors? {
    guard local.execution.executors.isolations.values.contains(where: { $0 > .unconfined }) else { return nil }
    let reports = await survey.isolations()
    return ExemptExecutors(
      Set(reports.flatMap(\.exempt)), among: Set(reports.flatMap(\.executors.keys) + [.echo]),
      isComplete: reports.count >= view.ownership.members.values.count { $0.state != .left })
  }

  /// Why this node would reject a job if its runner had these overrides; `nil` if it would not.
  package func problem(of job: Job, queue: QueueName, overrides: RunnerOverrides) async -> String? {
    let runner = local.unhostedRunner(
      RegisteredRunner(name: job.runner, queue: queue, isStopped: true), with: overrides)
    do throws(SupervisorError) { _ = try await runner.check(job) } catch { return "\(error)" }
    return nil
  }

  /// Warns of a job that a cluster runner would accept, although no node has its executor.
  package func missingExecutor(of job: Job, queue: QueueName, overrides: RunnerOverrides) async -> String? {
    guard local.execution.executors[job.executor] == nil,
      settings(of: job.runner, queue: queue, overrides: overrides).workers == .cluster,
      case let known = await survey.executors(), !known.contains(job.executor)
    else { return nil }
    let names = known.sorted().map(\.rawValue).joined(separator: ", ")
    return "no available node has executor \"\(job.executor)\", so its jobs will wait (executors: \(names))"
  }

  /// The names of the webhooks that any reachable member serves. Each first applies the changes that it knows of.
  package func webhookNames() async -> Set<String> { Set(await webhookRelay.statuses().webhooks.map(\.name)) }

  /// Whether this node remembers that the runner was removed, and knows no newer one of its name.
  package nonisolated func wasRemoved(_ name: RunnerName) -> Bool { !runners.isKnown(name) && view.isRemoved(name) }

  /// The clock of all schedules, in seconds since 1970: the database's with a shared store.
  package nonisolated var scheduleTime: Int64 { context.store.time.now.milliseconds / 1000 }

  /// Returns the firing to record before a paused schedule is resumed, so that the runner's owner runs only what the
  /// catch-up policy keeps; `nil` if there is nothing to record.
  package nonisolated func firing(forResuming name: ScheduleName) -> Firing? {
    guard let entry = schedules[name], entry.schedule.isPaused,
      let time = entry.schedule.droppedByResume(after: entry.last, at: scheduleTime)
    else { return nil }
    // This node is still completing a firing, which the new record would not list as owed.
    if entry.last?.isDone == false, entry.author == node.member { return nil }
    return Firing(time: time, isDone: true, formerJobTime: entry.last?.jobTime ?? Firing.noJob)
      .following(entry.last.map { ($0, entry.author ?? node.member) }, at: node.member)
  }

  /// Edits a runner's releases at its owner, and returns the result. `edit` may be called several times.
  package func changeDeployment(of name: RunnerName, _ edit: @Sendable (inout Deployment) throws(JSONRPCError) -> Void)
    async throws -> Deployment
  {
    try await releases.change(of: name, edit)
  }

  /// The members that would misread a feature, sorted by name.
  package func members(lacking feature: ClusterFeature) async throws(SupervisorError) -> [Member] {
    let older = view.ownership.members.values.filter { !$0.supports(feature) }.sorted { $0.name < $1.name }
    return older.isEmpty ? [] : try await ownership.dataUsers(among: older)
  }

  /// Throws while this node joins its cluster, and so may lack records that its peers have.
  package nonisolated func requireJoined() throws(SupervisorError) {
    if context.lifecycle.phase == .joining, router.isClustered { throw .joining }
  }

  package func register(_ name: RunnerName, queue: QueueName, overrides: RunnerOverrides) async throws(SupervisorError)
  {
    try await runners.register(name, queue: queue, overrides: overrides)
  }
}
