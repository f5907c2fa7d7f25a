import Cluster
import EventLoop
import Gossip
import Logging

/// Makes a node with its own store act on its lease and on the majority's verdicts (`MajorityKeeper`).
actor VoterLease: NodeActor {
  nonisolated let core: NodeCore
  private let store: any FullEmbeddedStore
  private var isCounting = false

  /// The node kills its services when its lease ends. The guard does so this much later, if the node is frozen.
  private static var guardDelay: Duration { .seconds(1) }

  init(_ core: NodeCore, _ store: any FullEmbeddedStore) { (self.core, self.store) = (core, store) }

  func start(_ keeper: MajorityKeeper) async {
    await keeper.start(observer: eventHandler { $0.apply($1, from: keeper) })
  }

  private func apply(_ status: MajorityStatus, from keeper: MajorityKeeper) {
    let missing = status.missing?.map(\.nodeName)
    let hadLease = exchange(&core.lifecycle.missingVoters, with: missing) == nil
    local.execution.processes.assumeIsolated {
      $0.setServiceDeadline(to: missing == nil ? status.leaseEnd.map { $0 + Self.guardDelay } : .now)
    }
    if hadLease != (missing == nil) { noteChange(missing: missing) }
    if view.setVerdicts(status) || hadLease != (missing == nil) {
      reconciliation.request()
      view.changed()
    }
    if status.leaseholders.count > 1, !exchange(&isCounting, with: true) {
      core.tasks.start { await self.count(for: keeper) }
    }
  }

  private func noteChange(missing: [NodeName]?) {
    let isOpen = core.lifecycle.phase >= .open
    if let missing, isOpen {
      core.logger.error(
        "this node has no majority; it starts no job, and kills its unpinned single services",
        metadata: ["missing": "\(missing.map(\.rawValue).joined(separator: ", "))"])
    } else if isOpen {
      core.logger.notice("this node has a majority again")
      core.lifecycle.noteReconnection()
    }
    core.tasks.start { [core] in
      if missing != nil, isOpen { await core.serviceKeeper.fence() }
      await core.local.reviewPauses()
    }
  }

  /// Peers remember the count, so that an operator who forgets this node learns what is lost.
  private func count(for keeper: MajorityKeeper) async {
    defer { isCounting = false }
    guard let waiting = try? await store.countWaiting() else { return }
    await keeper.setUnfinishedJobs(waiting.values.reduce(await local.held.count, +))
  }

  nonisolated var problems: [Problem] {
    guard let missing = core.lifecycle.missingVoters else { return [] }
    let names = missing.map(\.rawValue).joined(separator: ", ")
    return [
      Problem(
        .noMajority, subject: node.rawValue, cause: "it cannot reach \(names)",
        remedy: "start them or repair the network; for a machine that is off, run `cluster forget NODE --dead`")
    ]
  }
}
