import JSONRPC

/// The cluster, as far as a `PlanDriver` acts on it. Each change can be repeated.
package protocol PlanCluster: Sendable {
  var now: ContinuousClock.Instant { get }

  /// A runner's record as this node knows it, which may be outdated.
  func knownDeployment(of runner: RunnerName) -> Deployment?
  /// Edits a runner's record at its owner, and returns the result; `nil` if the runner was removed.
  func change(_ runner: RunnerName, _ edit: @escaping @Sendable (inout Deployment) -> Void) async throws -> Deployment?
  func write(_ step: PlanProgress.Step, of plan: DeploymentPlan) async throws
  /// Writes the former definitions back, and returns the lines that report it.
  func undo(_ plan: DeploymentPlan) async throws -> [String]
  /// The titles of those of a step's services that someone else has replaced.
  func replaced(in step: PlanProgress.Step, of plan: DeploymentPlan) -> [String]
  func preparation(of part: DeploymentPlan.Part, in plan: DeploymentPlan) async -> Preparation
  /// The node that has the data which a migration changes; `nil` if any will do.
  func pinnedNode(for part: DeploymentPlan.Part, in plan: DeploymentPlan) -> NodeName?
  func owner(of runner: RunnerName) -> NodeName?
  /// Whether the processes that are bound to a node's lease have certainly ended.
  func hasStopped(_ node: NodeName) async -> Bool
  /// Leaves out the services that do not exist.
  func conditions(of services: [ServiceName]) async -> [ServiceCondition]
}

/// What a deployment needs to know about a service.
package struct ServiceCondition: Sendable {
  package enum State: Sendable {
    case changing
    /// Its copies are healthy, but not for long enough.
    case unproven
    case working
    /// It may still recover, as when it briefly lacks a node or needs a second start.
    case troubled
    case halted
  }

  package let name: ServiceName
  package let state: State
  /// Whether it is in trouble, and no copy works.
  package var isBroken = false
  /// Continues "service NAME is ".
  package var text = ""
  /// How long a rolling change may wait at one copy.
  package var healthyAfter = Duration.zero

  package init(_ name: ServiceName, _ state: State) { (self.name, self.state) = (name, state) }

  init(_ status: ServiceStatus) {
    let state: State =
      switch status.state {
      case .running: status.isProven ? .working : .unproven
      case .stopped: .working
      case .failing, .waiting: .troubled
      case .halted: .halted
      case .starting, .updating, .stopping: .changing
      }
    self.init(status.service.name, state)
    isBroken = (state == .troubled || state == .halted) && !status.hasWorkingCopy
    text = "\(status.state.rawValue): \(status.reason ?? "\(status.ready) of \(status.desired) ready")"
    healthyAfter = status.service.healthyAfter
  }
}

/// How far the nodes are with a release's tree.
package struct Preparation: Sendable {
  /// Sorted by node.
  package let nodes: [CodeProgress]

  /// - Parameter lagging: the nodes that are unhealthy, or lack the current release. They must not hold up a repair or a
  ///   rollback, so they count as absent unless there are no others.
  package init(_ reports: [CodeProgress], lagging: Set<NodeName> = []) {
    let hasOthers = reports.contains { $0.counts && !lagging.contains($0.node) }
    nodes = reports.sorted { $0.node < $1.node }.map {
      let isSpared = hasOthers && lagging.contains($0.node) && $0.counts && $0.state != .ready
      return isSpared ? CodeProgress(node: $0.node, state: .absent) : $0
    }
  }

  var ready: [NodeName] { nodes.filter { $0.state == .ready }.map(\.node) }
  var pending: [NodeName] { nodes.filter { $0.counts && $0.state != .ready }.map(\.node) }

  /// Why the release cannot be prepared.
  var failure: String? {
    if let failed = nodes.first(where: { $0.state == .failed }) { return "on \(failed.node), \(failed.error ?? "")" }
    return nodes.contains(where: \.counts) ? nil : "no live, undrained node has its labels"
  }
}
