import Supervisor

extension AttentionItem {
  /// Words a problem of `cluster.problems`.
  init(_ open: OpenProblem, for grant: Grant) {
    let problem = open.problem
    let named = problem.kind == .queueUnserved ? MessageText.unplaceableJob(in: problem.cause) : nil
    self.init(
      kind: problem.kind.rawValue, subject: problem.subject,
      text: named.map { "Job \($0.id) cannot run" } ?? Self.headline(of: open),
      detail: "\(named?.reason ?? problem.cause). Remedy: \(grant.remedy(for: problem)).", since: open.since,
      isCritical: Self.criticalKinds.contains(problem.kind) && !problem.concernsOneJob,
      see: problem.reference)
  }

  private static let criticalKinds: Set<Problem.Kind> = [
    .addressShared, .databaseUnavailable, .nodeUnhealthy, .queueUnserved, .scheduleBlocked, .scheduleFailing,
    .scheduleRunsFailing, .serviceFailing, .serviceUnplaced, .stateUnreadable, .runnerUnavailable, .commitsLost,
  ]

  private static func headline(of open: OpenProblem) -> String {
    let name = open.problem.subject
    return switch open.problem.kind {
    case .addressShared: "\(name) shares its address with another node"
    case .certificateExpiring: "A certificate of \(name) needs renewal"
    case .codeFailing: "The code of \(name) cannot be prepared on \(some(of: open.reporters))"
    case .commitsLost: "The database has lost commits"
    case .connectionsLow: "The database is running out of connections"
    case .databaseUnavailable: "The database is unavailable to \(some(of: open.reporters))"
    case .dependencyMissing: "Jobs of \(name) wait for a job that does not exist"
    case .deploymentUnfinished: "A deployment of \(name) is unfinished"
    case .diskLow: "Disk space is low on \(name)"
    case .housekeepingFailing: "A background task of \(name) keeps failing"
    case .jobStarving: "A job in queue \(name) has long waited for resources"
    case .jobStuck: "Job \(name) is still running long after its timeout"
    case .jobsFailing: "The jobs of \(name) keep failing"
    case .joinTokenExpiring: "Join token \(name) needs a successor"
    case .leaseTooShort: "Running work was killed when a node lost the database"
    case .linkDown: "\(some(of: open.reporters)) cannot reach \(name)"
    case .nodeAlone: "\(name) has no peers"
    case .nodeFailsJobs: "\(name) fails jobs that succeed elsewhere"
    case .nodeUnhealthy: "\(name) is unhealthy"
    case .queueUnserved where open.problem.concernsOneJob: "A job in the queue of \(name) cannot run"
    case .queueUnserved: "Nothing can run the jobs of \(name)"
    case .recordQuota: "The cluster is running out of room for \(name)"
    case .recordsSetAside: "\(name) has set outdated definitions aside"
    case .resultsHeld: "\(name) holds results that it cannot deliver"
    case .retentionFailing: "Retention is failing on \(some(of: open.reporters))"
    case .runLost: "Run \(name) is on a lost node"
    case .runOutOfOrder: "Run \(name) follows a later run"
    case .runnerStopped: "Runner \(name) is stopped"
    case .runnerUnavailable: "Runner \(name) is unavailable to \(some(of: open.reporters))"
    case .scheduleBlocked: "Schedule \(name) is blocked by an earlier run"
    case .scheduleFailing: "Schedule \(name) is failing"
    case .scheduleRunsFailing: "The runs of \(name) keep failing"
    case .scheduleSlow: "A run of \(name) is taking longer than expected"
    case .serviceAccessLost: "Service \(name) has lost access to a file"
    case .serviceFailing: "Service \(name) is failing"
    case .serviceHalted: "The update of service \(name) has halted"
    case .serviceUnplaced: "No node can run service \(name)"
    case .stateUnreadable: "The stored state of \(name) cannot be read"
    case .webhookFailing: "Webhook \(name) is failing on \(some(of: open.reporters))"
    // A newer peer may report other kinds.
    default: "\(name): \(open.problem.kind.rawValue.replacing("_", with: " "))"
    }
  }
}

extension Problem {
  /// Whether a job's own executor, resources or labels keep it from running, while the rest of its queue can run.
  var concernsOneJob: Bool { kind == .queueUnserved && (namesJob || MessageText.isUnplaceable(cause)) }

  var namesJob: Bool { kind == .queueUnserved && MessageText.unplaceableJob(in: cause) != nil }
}

extension Grant {
  func allows(_ problem: Problem) -> Bool { problem.runner.map(allows) ?? allowsAllRunners }

  func remedy(for problem: Problem) -> String { allowsAllRunners ? problem.remedy : problem.limitedRemedy }
}
