/// How many jobs of a runner its nodes can execute at a time, whatever its `concurrency` allows.
struct RunnerCapacity {
  struct Node {
    let slots: SlotUsage
    let resources: ResourceAmounts
  }

  let jobs: Int
  private let isLimitedBySlots: Bool
  private let isLimitedByResources: Bool
  private let size: ResourceAmounts

  /// Returns `nil` if the nodes set no limit.
  /// - Parameter nodes: those that may execute the runner's jobs. A local runner has only the best of them.
  init?(of settings: RunnerSettings, on nodes: [Node]) {
    guard settings.workers == .local || settings.workers == .cluster else { return nil }
    let (size, isSpread) = (settings.resources, settings.workers == .cluster)
    var shares = nodes.map { node -> (slots: Int, fitting: Int) in
      let needsSlot = node.slots.isCapConfigured || isSpread && size.milliCPUs == 0
      return (needsSlot ? node.slots.cap : .max, size.names.map { node.resources[$0] / size[$0] }.min() ?? .max)
    }
    shares.sort { min($0.slots, $0.fitting) > min($1.slots, $1.fitting) }
    if !isSpread { shares = Array(shares.prefix(1)) }
    guard let best = shares.first, min(best.slots, best.fitting) < .max else { return nil }
    jobs = shares.reduce(0) { $0 + min($1.slots, $1.fitting) }
    isLimitedBySlots = shares.contains { $0.slots <= $0.fitting }
    isLimitedByResources = shares.contains { $0.fitting < $0.slots }
    self.size = size
  }

  /// Says what sets the limit, and how to raise it.
  var explanation: String {
    let slots = "raise jobs.slots in the nodes' configuration, which is the number of CPUs by default"
    let resources = "each job needs \(size), so lower the runner's resources or raise the nodes' jobs.resources"
    return ((isLimitedBySlots ? [slots] : []) + (isLimitedByResources ? [resources] : [])).joined(separator: "; ")
  }
}

extension ClusterSurvey {
  /// Tells of each of these runners whose `concurrency` its nodes cannot reach. Says nothing while a node is silent.
  package func warningsOnConcurrency(of runners: [RunnerSettings]) async -> [String] {
    // The maximum stands for no limit.
    let bounded = runners.filter {
      (2..<RunnerSettings.maximumConcurrency).contains($0.concurrency) && [.local, .cluster].contains($0.workers)
    }
    if bounded.isEmpty { return [] }
    let (activities, unreachable) = await activities()
    guard unreachable.isEmpty else { return [] }
    return bounded.compactMap { settings in
      var usages = activities.map(\.slots).filter { settings.nodes.isMet(by: local.labels[$0.node]) }
      let atOwner = usages.filter { $0.node == view.claim(of: settings.name)?.ownerName }
      if settings.workers == .local, !atOwner.isEmpty { usages = atOwner }
      let nodes = usages.map { RunnerCapacity.Node(slots: $0, resources: local.labels[$0.node].resources) }
      // A runner that can run nothing has a problem of its own.
      guard let limit = RunnerCapacity(of: settings, on: nodes), (1..<settings.concurrency).contains(limit.jobs)
      else { return nil }
      return "runner \(settings.name) has concurrency \(settings.concurrency), but only \(limit.jobs) of its jobs "
        + "can run at a time; \(limit.explanation)"
    }
  }
}
