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
    catalog.deployments[runner]?.current.code.map { !trees.isReady($0.tree) } ?? false
  }

  package nonisolated var unpreparedRunners: [RunnerName] {
    catalog.deployments.all.map(\.runner).filter { lacksCode(of: $0) && preparesCode(of: $0) }
  }
}
