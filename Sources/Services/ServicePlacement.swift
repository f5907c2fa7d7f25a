import Gossip

/// The rules that choose the node of an unpinned `one` service.
///
/// All nodes compute the same `node` from replicated records, without knowing any load. Only that node sees whether the
/// service runs, so it alone changes those records, as `review` tells it to.
struct ServicePlacement {
  /// What the chosen node sees of its copies.
  struct Observation {
    enum Condition {
      case starting
      case healthy
      /// They have been healthy for minutes.
      case proven
      /// They cannot start, for lack of resources, a directory, an executor or a secret.
      case blocked
      /// They have been blocked for so long that nodes on which they have failed deserve another try.
      case overdue
      case failing
    }

    var condition: Condition
    /// Whether the program has been executed on this node, and so may have written to its directory.
    var hasLaunched = false
    /// Whether a copy waits only for short jobs.
    var expectsRoom = false
  }

  struct Review: Equatable {
    var site: ServiceSite
    /// The service goes to the first of these that can run it.
    var targets: [NodeName] = []
    /// Whether it may have to wait there for short jobs. Between two busy nodes, it would keep losing its turn.
    var mayWaitThere = true
  }

  let runner: RunnerName
  /// That of the runner's claim.
  let epoch: UInt64
  /// The runner's owner, if it has the runner's labels.
  var owner: NodeName?
  /// The eligible nodes where older services leave room for a copy.
  var candidates: [NodeName]
  /// Those of them that are best by that measure.
  var fitting: [NodeName]
  var needsResources = false
  var hasDirectory = false
  /// Whether all members know that a service leaves a node on which it keeps failing.
  var avoidsFailedNodes = true
  var pin = ServicePin()
  var site: ServiceSite
  var override: PlacementOverride?

  /// `nil` if no node is eligible.
  var node: NodeName? {
    if let overridingNode { return overridingNode }
    if let owner, !needsResources, !avoids(owner) { return owner }
    let preferred = followsFailures ? site.preferred(among: fitting, epoch: epoch) : fitting
    if let owner, preferred.contains(owner) { return owner }
    return Rendezvous.winner(of: runner.rawValue, among: preferred.map(\.member))?.nodeName
  }

  /// The node of the override, while that counts.
  private var overridingNode: NodeName? {
    guard let override, override.epoch ?? epoch == epoch, candidates.contains(override.node), !avoids(override.node)
    else { return nil }
    return override.node
  }

  /// A service with a directory moves only by an override, for which the target has confirmed that it has one too.
  private var followsFailures: Bool { avoidsFailedNodes && !hasDirectory }

  private func avoids(_ node: NodeName) -> Bool { followsFailures && site.avoids(node, epoch: epoch) }

  /// Whether the chosen node should remove the override, so that the service does not restart when that node returns.
  /// An override with a later epoch has only arrived before the runner's claim.
  var hasLapsedOverride: Bool { override.map { overridingNode == nil && $0.epoch ?? 0 <= epoch } == true }

  /// Returns what the chosen node should record, and where else the service should go.
  ///
  /// A directory holds the service on the node where it has first started, or has last been healthy. Its data on other
  /// nodes may be stale, so it looks for another node only after a drain, a failure or its runner has moved it.
  func review(at node: NodeName, _ seen: Observation) -> Review {
    var site = site
    let isHealthy = seen.condition == .healthy || seen.condition == .proven
    if hasDirectory, isHealthy || site.node == nil && seen.hasLaunched {
      site.noteStart(on: node, under: pin)
      site.forgetFailures()
    }
    if hasDirectory, site.node == node { return Review(site: site) }
    switch seen.condition {
    case .starting, .healthy: return Review(site: site)
    case .proven:
      site.noteWorking(on: node)
      return Review(site: site)
    case .blocked: break
    case .overdue: site.forgetFailures()
    case .failing:
      if avoidsFailedNodes { site.noteFailing(on: node, epoch: epoch) }
      guard hasDirectory else { return Review(site: site) }
    }
    let triesFurther = seen.condition != .failing || !site.isProgramAtFault(epoch: epoch)
    let last = hasDirectory ? site.node : nil
    let others = candidates.filter { $0 != node && $0 != last && triesFurther && !site.avoids($0, epoch: epoch) }
    return Review(
      site: site, targets: candidates.filter { $0 == last } + others.sorted(), mayWaitThere: !seen.expectsRoom)
  }
}
