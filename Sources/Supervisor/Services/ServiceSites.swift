import Gossip

/// The nodes on which a service should run.
struct ServiceSites {
  private(set) var nodes: [NodeName] = []
  /// Why there are none, although the service is not stopped.
  private(set) var obstacle: String?

  init(_ service: Service, ownership: Ownership, local: LocalNode) {
    guard service.shouldRun, service.count > 0 else { return }
    let runner = service.runner
    guard !local.overrides.isHeld, let claim = ownership.claims[runner] else {
      obstacle = local.overrides.isHeld ? RestoreHold.notice : "runner \(runner) does not exist"
      return
    }
    let withheld = local.execution.executors.withheld
    let settings = local.overrides[runner].applied(
      to: local.settings(for: runner, queue: claim.queueName), withheld: withheld)
    let executor = service.current.program.job.executor
    guard settings.executors?.contains(executor) ?? !withheld.contains(executor) else {
      obstacle = "runner \(runner) may not use executor \(executor)"
      return
    }
    if service.nodes == .one, settings.nodes.isMet(by: local.labels[claim.ownerName]) {
      nodes = [claim.ownerName]
      return
    }
    let matching = ownership.present(with: .services).filter { settings.nodes.isMet(by: local.labels[$0]) }
    let eligible = matching.filter { ownership.takesRunners($0.member) }
    guard let winner = Rendezvous.winner(of: runner.rawValue, among: eligible.map(\.member)) else {
      obstacle = matching.isEmpty ? "no live node has the labels of runner \(runner)" : "all its nodes are drained"
      return
    }
    // The owner of a cluster runner need not have its labels.
    nodes = service.nodes == .one ? [winner.nodeName] : eligible
  }
}
