/// A service and its copies on the nodes that responded.
package struct ServiceStatus: Sendable {
  package enum State: String, Sendable {
    /// Every copy is healthy and has the current revision, except on nodes that are still preparing its code.
    case running
    case starting
    case updating
    /// A change has stopped at a bad copy.
    case halted
    case failing
    /// No node may run it.
    case waiting
    case stopping
    case stopped
  }

  package let service: Service
  /// Sorted by node and replica.
  package let copies: [CopyReport]
  /// How many copies should run.
  package let desired: Int
  package let state: State
  /// Why it is halted, failing or waiting, or what delays its start.
  package let reason: String?
  /// The members whose copies are unknown.
  package let unreachable: [NodeName]
  package let warnings: [String]
  /// The jobs and services, of any runner, that hold the resources which `reason` says it waits for.
  package private(set) var holders: String?

  private let trialSeconds: Double

  /// How long a client or a rolling change watches a new copy at most.
  static let longestWatchSeconds = 30.0

  /// What a status depends on besides the service and its copies.
  struct Circumstances {
    var sites: ServiceSites
    var isSettled: Bool
    var trialSeconds = 0.0
    var halt: RolloutHalt?
    var delay: NodeCopies.Delay?
    var hints: [ServiceHints] = []
    var warnings: [String] = []
    /// The drained nodes, which keep their copies until their jobs have ended.
    var drained: Set<NodeName> = []
    /// `nil` for a node without peers.
    var site: ServiceSite?
    /// Whether this node has yet to learn which one has the service's data. If that one failed now, the next launch
    /// would count as the first, and hold the service on a node where it may not work.
    var awaitsSite = false
  }

  /// How many copies are healthy and have the current revision.
  package var ready: Int { copies.count { $0.revisionID == service.current.id && $0.isUp } }

  /// Whether all copies have been healthy for `healthy_after`, or for as long as a client watches them, and one has passed
  /// the revision's trial.
  package var isProven: Bool {
    let prepared = copies.filter { $0.state != .preparing }
    return prepared.allSatisfy { $0.healthySeconds >= min(service.healthyAfterSeconds, Self.longestWatchSeconds) }
      && (prepared.isEmpty || prepared.contains { $0.healthySeconds >= trialSeconds })
  }

  package var hasWorkingCopy: Bool { copies.contains { $0.isUp && !$0.isFailing } }

  init(_ service: Service, copies: [CopyReport], unreachable: [NodeName], _ facts: Circumstances) {
    self.service = service
    self.copies = copies.sorted(by: CopyReport.isOrdered)
    (self.unreachable, trialSeconds) = (unreachable, facts.trialSeconds)
    warnings =
      Self.warnings(about: service, copies: self.copies, site: facts.site) + facts.hints.compactMap(\.warning)
      + facts.warnings
    let lingering = copies.filter { facts.drained.contains($0.node) && $0.state != .stopping }.map(\.node)
    let hosts = Set(facts.sites.nodes + (service.shouldRun ? lingering : [])).count
    desired = (service.nodes == .one ? min(1, hosts) : hosts) * service.count
    let current = copies.filter { $0.revisionID == service.current.id }
    if let obstacle = facts.sites.obstacle {
      (state, reason) = (.waiting, obstacle)
    } else if desired == 0 {
      (state, reason) = (copies.isEmpty ? .stopped : .stopping, nil)
    } else if let delay = facts.delay, delay.isLasting, copies.isEmpty {
      (state, reason) = (.waiting, delay.reason)
    } else if !facts.isSettled {
      (state, reason) = (facts.halt == nil ? .updating : .halted, facts.halt?.cause ?? facts.delay?.reason)
    } else if let bad = current.first(where: { $0.isFailing }) {
      (state, reason) = (.failing, RolloutHalt(at: bad).cause)
    } else if current.count < copies.count {
      (state, reason) = (.updating, facts.delay?.reason)
    } else {
      let areUp = copies.contains(where: \.isUp) && copies.allSatisfy { $0.isUp || $0.state == .preparing }
      let isComplete = copies.count == desired && areUp && !facts.awaitsSite
      (state, reason) = (isComplete ? .running : .starting, facts.delay?.reason)
    }
    if reason != nil, state == .starting || state == .updating { holders = facts.hints.compactMap(\.holders).first }
  }

  private static func warnings(about service: Service, copies: [CopyReport], site: ServiceSite?) -> [String] {
    var warnings: [String] = []
    if service.failover == true, let notice = site?.moveNotice(of: service) { warnings.append(notice) }
    let program = service.current.program
    let hasShell = copies.contains { $0.isShell && $0.state == .healthy && $0.revisionID == service.current.id }
    // A script with a trap handles the signal itself.
    if program.stopTarget == .main, hasShell, !program.job.payload.contains("trap ") {
      warnings.append(
        "the main process of service \(service.name) is still the shell, so a stop kills the program without a "
          + "signal; start the program with `exec`")
    }
    let exitsEarly = copies.contains {
      $0.failures == 0 && $0.restarts >= 3 && !$0.isFailing
        && $0.healthySeconds / Double($0.restarts + 1) < service.healthyAfterSeconds / 2
    }
    if exitsEarly {
      let pipe = program.job.rules.errexit ? "" : "a pipe such as `program | tee` hides a failure, so "
      warnings.append(
        "service \(service.name) keeps exiting with status 0 before healthy_after; \(pipe)"
          + "check `service logs \(service.name)`")
    }
    return warnings
  }
}

extension ServiceSite {
  /// Describes the last move of a service that has a directory.
  func moveNotice(of service: Service) -> String? {
    guard let movedFrom, let node, let directory = service.current.program.directory else { return nil }
    return "service \(service.name) has moved from \(movedFrom) to \(node) without the files in \(directory)"
  }
}
