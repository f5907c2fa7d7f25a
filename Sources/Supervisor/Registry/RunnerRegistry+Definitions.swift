import Distributed
import Gossip

// What `config.apply` checks before it changes anything.

extension RunnerRegistry: CatalogHost {
  /// Whether the cluster has another member.
  package nonisolated var hasPeers: Bool { view.ownership.members.keys.contains { $0 != node.member } }

  /// The runners that may declare resources.
  package nonisolated var sizedRunners: [RunnerName] {
    local.overrides.sized + local.configured.values.filter { !$0.resources.isEmpty }.map(\.name)
  }

  /// The `RunnerSettings.size` that a runner would have with these overrides.
  package nonisolated func size(of name: RunnerName, queue: QueueName, overrides: RunnerOverrides) -> ResourceAmounts? {
    overrides.applied(to: local.settings(for: name, queue: queue), withheld: []).size
  }

  /// Returns the runners in the configuration of any member that is up.
  package func configuredRunners() async throws(SupervisorError) -> Set<RunnerName> {
    var names = Set(local.configured.keys)
    for (member, state) in view.ownership.members where member != node.member && view.isPresent(member) {
      // This throws, and names the older members.
      if !state.supports(.apply) { try await require(.apply) }
      let theirs = try await router.ask(NodeName(trusted: member.rawValue), "its configured runners") {
        try await $0.configuredRunners()
      }
      names.formUnion(theirs)
    }
    return names
  }

  /// Whether a runner's owner responds and reports it as stopped.
  package func isStopped(runner name: RunnerName) async -> Bool {
    let found: RunnerStatus? = try? await status(name)
    return found?.state == .stopped
  }

  /// Says that a runner has, or may have, unfinished jobs; `nil` if it has none.
  package func unfinishedJobs(of name: RunnerName) async throws(SupervisorError) -> String? {
    var filter = JobQuery()
    (filter.runner, filter.limit, filter.parts) = (name, 1, [])
    // This follows a job that moves on between two queries, even into a retry.
    for status in [JobStatus.created, .queued, .running, .queued] {
      filter.status = status
      let page = try await query(filter)
      if !page.jobs.isEmpty { return "it has unfinished jobs" }
      if let node = page.unreachable.first { return "node \(node), which is down, may have unfinished jobs" }
    }
    return nil
  }

  /// Why this node would reject a job if its runner had these overrides; `nil` if it would not.
  package func problem(of job: Job, queue: QueueName, overrides: RunnerOverrides) async -> String? {
    let runner = local.unhostedRunner(
      RegisteredRunner(name: job.runner, queue: queue, isStopped: true), with: overrides)
    do throws(SupervisorError) { _ = try await runner.check(job) } catch { return "\(error)" }
    return nil
  }
}
