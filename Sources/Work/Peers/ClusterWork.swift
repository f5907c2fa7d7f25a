import EventLoop
import Synchronization

/// Serves the peer calls of `workers: "cluster"`, as the owner of jobs and as the node that executes them.
package final class ClusterWork: Sendable {
  let offers: WorkOffers
  private let executing: ExecutingPeers
  private let execution: NodeExecution
  private let local: LocalNode
  private let view: ClusterView
  /// A restart in place keeps it, or owners would take the jobs that run here for dead.
  let runNumber = Atomic(UInt64.random(in: 0...(.max)))

  package init(
    _ offers: WorkOffers, _ executing: ExecutingPeers, execution: NodeExecution, local: LocalNode, view: ClusterView,
    events: RunnerEvents
  ) {
    self.offers = offers
    self.executing = executing
    self.execution = execution
    self.local = local
    self.view = view
    events.observe { [weak offers, weak executing] event in
      switch event {
      case .hasWork(let runner): offers?.assumeIsolated { $0.noteWork(of: runner) }
      case .needsReview(let queue): offers?.assumeIsolated { $0.scheduleReservations(of: queue) }
      case .leased(let work, let peer): executing?.assumeIsolated { $0.add(work, of: peer) }
      case .stopRequested(let work, let lease, let peer): executing?.assumeIsolated { $0.stop(work, lease, at: peer) }
      case .recalled(let work, let lease, let peer, let mayRestart):
        executing?.assumeIsolated { $0.recall(work, lease, from: peer, mayRestart: mayRestart) }
      }
    }
  }

  /// This process. Its address is empty until it has joined its cluster.
  package var run: NodeRun {
    let node = execution.settings.node
    return NodeRun(
      node: node, address: view.ownership.members[node.member]?.profile.address.rawValue ?? "",
      number: runNumber.load(ordering: .relaxed))
  }

  /// Describes what this node can execute. Only its own configuration can grant a withheld executor.
  package func profile(labels: NodeLabels) -> ExecutingNode {
    let executors = execution.executors
    let granted = local.configured.compactMapValues { $0.executors?.intersection(executors.withheld).sorted() }
    return ExecutingNode(
      run: run, labels: labels.list, executors: executors.names.filter { !executors.withheld.contains($0) },
      granted: granted.filter { !$0.value.isEmpty })
  }

  var isolation: NodeIsolation {
    let executors = execution.executors
    let unusable = Set(executors.withheld).subtracting(local.configured.values.flatMap { $0.executors ?? [] })
    return NodeIsolation(
      node: execution.settings.node, executors: executors.isolations.filter { !unusable.contains($0.key) })
  }

  func confinement(starting starts: Bool) async throws -> ConfinementReport {
    let automatic = execution.executors.automatic
    if starts { automatic?.start() }
    var report = ConfinementReport(of: execution.settings.node, automatic)
    if report.isPending, let automatic {
      report.unwritableDirectories = try await local.loop.blocking { automatic.unwritableDirectories() }
    }
    return report
  }

  func stop(_ lease: WorkLease) async -> Bool { await execution.work.stop(lease) }

  /// Call it on the loop.
  var uncappedJobs: Int { execution.slots.allocator.uncapped }

  /// Call it on the loop.
  package var resourceLoad: ResourceLoad {
    let allocator = execution.slots.allocator
    return ResourceLoad(
      total: allocator.capacity.amounts, used: allocator.declared,
      enforcesMemory: execution.work.execution.enforcesMemory, spare: allocator.spare)
  }

  /// Call it on the loop.
  package var slotUsage: SlotUsage {
    let (slots, settings) = (execution.slots, local.assumeIsolated { $0.runners.values.map(\.settings) })
    return SlotUsage(
      node: execution.settings.node, used: slots.allocator.used, cap: slots.total, isCapConfigured: slots.limit != nil,
      localConcurrency: settings.reduce(0) { $0 + ($1.workers == .local || $1.workers == .both ? $1.concurrency : 0) },
      ownsClusterRunner: settings.contains { $0.workers == .cluster })
  }
}
