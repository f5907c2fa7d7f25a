import JobModel

/// The runners of a queue, indexed by where their jobs may run. They execute each other's jobs, so the labels that one
/// requires bind all.
struct RunnerTraits {
  /// Peers or remote workers may execute their jobs.
  private(set) var leasing: Set<RunnerName> = []
  /// Those of `leasing` with `workers: "cluster"`.
  private(set) var clustered: Set<RunnerName> = []
  /// Those of `clustered` whose labels this node lacks, and any whose code it lacks. With any, the queue's jobs run only elsewhere.
  private(set) var foreign: Set<RunnerName> = []
  /// The other runners whose labels this node lacks. With any, the queue starts no jobs.
  private(set) var misplaced: Set<RunnerName> = []
  /// Their jobs need a slot of this node.
  private(set) var capped: Set<RunnerName> = []
  private(set) var demands: [RunnerName: NodeDemand] = [:]
  /// Those of `clustered`.
  private(set) var limits: [RunnerName: SizeLimits] = [:]

  /// The resources of those whose jobs nodes execute, and how many runners declare each.
  private var sizes: [RunnerName: ResourceAmounts] = [:]
  private var sizeCounts: [ResourceAmounts: Int] = [:]

  /// If so, the queue starts no jobs, since one could run with less than it needs.
  var hasUnequalSizes: Bool { sizeCounts.count > 1 }

  var hasSizes: Bool { sizeCounts.keys.contains { !$0.isEmpty } }

  private var common: [Bool] { [leasing.isEmpty, foreign.isEmpty, misplaced.isEmpty, hasUnequalSizes] }

  /// - Returns: whether the change concerns the other runners too.
  mutating func update(_ name: RunnerName, _ settings: RunnerSettings, needsSlots: Bool) -> Bool {
    let (before, isClustered) = (common, settings.workers == .cluster)
    _ = remove(name)
    if settings.workers.includesRemote { leasing.insert(name) }
    if isClustered { clustered.insert(name) }
    if isClustered { limits[name] = settings.sizeLimits }
    if settings.isMisplaced && isClustered || settings.lacksCode { foreign.insert(name) }
    if settings.isMisplaced, !isClustered { misplaced.insert(name) }
    if needsSlots, settings.workers.includesLocal { capped.insert(name) }
    if let size = settings.size {
      sizes[name] = size
      sizeCounts[size, default: 0] += 1
    }
    if !settings.nodes.required.isEmpty || !settings.nodes.size.isEmpty { demands[name] = settings.nodes }
    return common != before
  }

  /// - Returns: whether the change concerns the other runners.
  mutating func remove(_ name: RunnerName) -> Bool {
    let before = common
    for set in [\Self.leasing, \.clustered, \.foreign, \.misplaced, \.capped] { self[keyPath: set].remove(name) }
    demands[name] = nil
    limits[name] = nil
    if let size = sizes.removeValue(forKey: name), let count = sizeCounts[size] {
      sizeCounts[size] = count > 1 ? count - 1 : nil
    }
    return common != before
  }
}
