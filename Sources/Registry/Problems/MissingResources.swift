import Gossip

extension LocalJobs {
  /// Explains why the resources that a runner declares keep its jobs from starting, however long they wait.
  func missingResources(of runner: Runner) async -> (cause: String, remedy: String)? {
    if await runner.queue.hasUnequalSizes {
      return ("the runners of queue \(runner.queue.name) declare different resources", "give them the same resources")
    }
    guard let size = runner.settings.size, !size.isEmpty else { return nil }
    if runner.workers == .both {
      let hasBusyWorker = await runner.running.values.contains { $0.lease != nil }
      if await runner.queue.hasFetcher(of: runner.name) || hasBusyWorker { return nil }
    }
    let ownership = view.ownership
    let terms = await runner.queue.demands.values.flatMap { $0.required }
    var nodes = ownership.present(with: .resources).filter { name in
      let takesJobs = ownership.takesRunners(name.member) && ownership.health(of: name.member).hasSlots
      return (takesJobs || name == node) && terms.allSatisfy { $0.isMet(by: local.labels[name]) }
    }
    // Then the labels are the cause.
    if nodes.isEmpty { return nil }
    let capacities = nodes.map { local.labels[$0].resources }
    guard capacities.contains(where: { size.fits(in: $0) }) else {
      let most = capacities.reduce(ResourceAmounts()) { $0.union($1) }
      let lacking = size.exceeding(most).names
      let detail = lacking.isEmpty ? "" : " (at most \(most.text(of: lacking)))"
      return (
        "runner \(runner.name) needs \(size), which no available node has\(detail)",
        "lower the runner's resources, or start or undrain a node that has them (jobs.resources)"
      )
    }
    nodes.removeAll { !size.fits(in: local.labels[$0].resources) || (runner.workers != .cluster && $0 != node) }
    let held = ServicePacking(ownership: ownership, local: local).held
    let hasRoom = nodes.contains { size.adding(held[$0] ?? ResourceAmounts()).fits(in: local.labels[$0].resources) }
    if nodes.isEmpty || hasRoom { return nil }
    let names = nodes.sorted().map(\.rawValue).joined(separator: ", ")
    return (
      "runner \(runner.name) needs \(size), but services leave less on \(names)",
      "lower the resources of the runner or the services, or run them on different nodes"
    )
  }
}
