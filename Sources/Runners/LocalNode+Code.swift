// Which runners' code this node needs, and whether it has it.

extension LocalNode {
  package nonisolated var trees: CodeTrees { execution.work.execution.trees }

  /// Whether this node has the labels to run a runner's jobs and services, and so prepares its code.
  package nonisolated func preparesCode(of runner: RunnerName) -> Bool {
    let base = configured[runner] ?? RunnerSettings(name: runner, queue: QueueName(trusted: runner.rawValue))
    return catalog[runner].applied(to: base, withheld: []).nodes.isMet(by: labels[execution.settings.node])
  }

  /// Whether this node must leave a runner's jobs to others, because it has not prepared the current release.
  package nonisolated func lacksCode(of runner: RunnerName) -> Bool {
    guard let deployment = catalog.deployments[runner], let code = deployment.current.code, !trees.isReady(code.tree)
    else { return false }
    // If no node can prepare the current release any more, the migration of its repair must still start.
    guard let next = deployment.next, next.step == .migrating, let repair = next.release.code else { return true }
    return trees.failure(of: code.tree) == nil || !trees.isReady(repair.tree)
  }

  package nonisolated var unpreparedRunners: [RunnerName] {
    catalog.deployments.all.map(\.runner).filter { lacksCode(of: $0) && preparesCode(of: $0) }
  }
}
