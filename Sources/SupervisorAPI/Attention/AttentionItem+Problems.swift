import Supervisor

extension AttentionItem {
  /// Words a problem of `cluster.problems`.
  init(_ open: OpenProblem, for grant: Grant) {
    let problem = open.problem
    let (text, see) = Self.headline(of: open)
    let named = problem.kind == .queueUnserved ? MessageText.unplaceableJob(in: problem.cause) : nil
    self.init(
      kind: problem.kind.rawValue, subject: problem.subject, text: named.map { "Job \($0.id) cannot run" } ?? text,
      detail: "\(named?.reason ?? problem.cause). Remedy: \(grant.remedy(for: problem)).", since: open.since,
      isCritical: Self.criticalKinds.contains(problem.kind) && !problem.concernsOneJob,
      see: named.map { .job($0.id) } ?? see)
  }

  private static let criticalKinds: Set<Problem.Kind> = [
    .addressShared, .databaseUnavailable, .nodeUnhealthy, .queueUnserved, .scheduleBlocked, .scheduleFailing,
    .scheduleRunsFailing, .serviceFailing, .serviceUnplaced, .stateUnreadable, .runnerUnavailable, .commitsLost,
  ]

  private static func headline(of open: OpenProblem) -> (String, Reference) {
    let name = open.problem.subject
    return switch open.problem.kind {
    case .addressShared: ("\(name) shares its address with another node", .node(name))
    case .certificateExpiring: ("A certificate of \(name) needs renewal", .cluster)
    case .codeFailing: ("The code of \(name) cannot be prepared on \(some(of: open.reporters))", .runner(name))
    case .commitsLost: ("The database has lost commits", .cluster)
    case .connectionsLow: ("The database is running out of connections", .cluster)
    case .databaseUnavailable: ("The database is unavailable to \(some(of: open.reporters))", .cluster)
    case .dependencyMissing: ("Jobs of \(name) wait for a job that does not exist", .runner(name))
    case .deploymentUnfinished: ("A deployment of \(name) is unfinished", .runner(name))
    case .diskLow: ("Disk space is low on \(name)", .cluster)
    case .housekeepingFailing: ("A background task of \(name) keeps failing", .cluster)
    case .jobStarving: ("A job in queue \(name) has long waited for resources", .runner(nil))
    case .jobStuck: ("Job \(name) is still running long after its timeout", .job(name))
    case .jobsFailing: ("The jobs of \(name) keep failing", .failures(open.problem.runner?.rawValue ?? name))
    case .joinTokenExpiring: ("Join token \(name) needs a successor", .cluster)
    case .leaseTooShort: ("Running work was killed when a node lost the database", .cluster)
    case .linkDown: ("\(some(of: open.reporters)) cannot reach \(name)", .node(name))
    case .nodeAlone: ("\(name) has no peers", .cluster)
    case .nodeFailsJobs: ("\(name) fails jobs that succeed elsewhere", .cluster)
    case .nodeUnhealthy: ("\(name) is unhealthy", .cluster)
    case .queueUnserved where open.problem.concernsOneJob: ("A job in the queue of \(name) cannot run", .runner(name))
    case .queueUnserved: ("Nothing can run the jobs of \(name)", .runner(name))
    case .recordQuota: ("The cluster is running out of room for \(name)", .cluster)
    case .recordsSetAside: ("\(name) has set outdated definitions aside", .cluster)
    case .resultsHeld: ("\(name) holds results for a node that is down", .node(name))
    case .retentionFailing: ("Retention is failing on \(some(of: open.reporters))", .cluster)
    case .runLost: ("Run \(name) is on a lost node", schedule(ofRun: name))
    case .runOutOfOrder: ("Run \(name) follows a later run", .job(name))
    case .runnerStopped: ("Runner \(name) is stopped", .runner(name))
    case .runnerUnavailable: ("Runner \(name) is unavailable to \(some(of: open.reporters))", .cluster)
    case .scheduleBlocked: ("Schedule \(name) is blocked by an earlier run", .schedule(name))
    case .scheduleFailing: ("Schedule \(name) is failing", .schedule(name))
    case .scheduleRunsFailing: ("The runs of \(name) keep failing", .schedule(name))
    case .scheduleSlow: ("A run of \(name) is taking longer than expected", .schedule(name))
    case .serviceAccessLost: ("Service \(name) has lost access to a file", .service(name))
    case .serviceFailing: ("Service \(name) is failing", .service(name))
    case .serviceHalted: ("The update of service \(name) has halted", .service(name))
    case .serviceUnplaced: ("No node can run service \(name)", .service(name))
    case .stateUnreadable: ("The stored state of \(name) cannot be read", .cluster)
    case .webhookFailing: ("Webhook \(name) is failing on \(some(of: open.reporters))", .webhook(name))
    // A newer peer may report other kinds.
    default: ("\(name): \(open.problem.kind.rawValue.replacing("_", with: " "))", .cluster)
    }
  }

  private static func schedule(ofRun id: String) -> Reference {
    Schedule.firing(of: JobID(trusted: id)).map { .schedule($0.0.rawValue) } ?? .cluster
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
