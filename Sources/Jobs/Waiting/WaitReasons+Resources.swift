import Gossip

extension WaitReasons {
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
    return missingRoom(for: size, of: runner, on: await availableNodes(for: runner), isJob: false)
  }

  /// Explains why a job's own resources or labels keep it from starting, however long it waits.
  func unmetShape(of needs: Backlog.Needs, at runner: Runner) async -> (cause: String, remedy: String)? {
    guard let shape = needs.shape else { return nil }
    for settings in [
      await local.runners[needs.runner ?? runner.name]?.settings, runner.workers == .cluster ? nil : runner.settings,
    ] {
      if let (field, cause, remedy) = settings?.refusal(of: shape) { return ("a job's \(field) \(cause)", remedy) }
    }
    let all = await availableNodes(for: runner)
    let nodes = all.filter { name in shape.required.allSatisfy { $0.isMet(by: local.labels[name]) } }
    guard all.isEmpty || !nodes.isEmpty else {
      let terms = shape.required.map(\.text).joined(separator: ", ")
      return (
        "a job requires \(terms), which no available node of runner \(runner.name) has",
        "start or undrain such a node, or stop the job"
      )
    }
    return missingRoom(for: runner.resources.union(shape.resources), of: runner, on: nodes, isJob: true)
  }

  /// The nodes that take jobs and have the labels of a runner's queue.
  private func availableNodes(for runner: Runner) async -> [NodeName] {
    let ownership = view.ownership
    let terms = await runner.queue.demands.values.flatMap { $0.required }
    return ownership.present.filter { name in
      let takesJobs = ownership.takesRunners(name.member) && ownership.health(of: name.member).hasSlots
      return (takesJobs || name == node) && terms.allSatisfy { $0.isMet(by: local.labels[name]) }
    }
  }

  private func missingRoom(for size: ResourceAmounts, of runner: Runner, on available: [NodeName], isJob: Bool) -> (
    cause: String, remedy: String
  )? {
    var nodes = available
    let (subject, kind) = isJob ? ("a job", "job") : ("runner \(runner.name)", "runner")
    // Then the labels are the cause.
    if nodes.isEmpty { return nil }
    let capacities = nodes.map { local.labels[$0].resources }
    guard capacities.contains(where: { size.fits(in: $0) }) else {
      let most = capacities.reduce(ResourceAmounts()) { $0.union($1) }
      let lacking = size.exceeding(most).names
      let detail = lacking.isEmpty ? "" : " (at most \(most.text(of: lacking)))"
      return (
        "\(subject) needs \(size), which no available node has\(detail)",
        "lower the \(kind)'s resources, or start or undrain a node that has them (jobs.resources)"
      )
    }
    nodes.removeAll { !size.fits(in: local.labels[$0].resources) || (runner.workers != .cluster && $0 != node) }
    let held = ServicePacking(ownership: view.ownership, local: local).held
    let hasRoom = nodes.contains { size.adding(held[$0] ?? ResourceAmounts()).fits(in: local.labels[$0].resources) }
    if nodes.isEmpty || hasRoom { return nil }
    let names = nodes.sorted().map(\.rawValue).joined(separator: ", ")
    return (
      "\(subject) needs \(size), but services leave less on \(names)",
      "lower the resources of the \(kind) or the services, or run them on different nodes"
    )
  }
}
