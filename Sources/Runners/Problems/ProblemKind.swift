import EventLoop

extension Problem {
  /// Not an enum, so that the kinds of a newer peer pass through.
  package struct Kind: Hashable, Sendable {
    package let rawValue: String

    package init(rawValue: String) { self.rawValue = rawValue }

    package static let addressShared = Kind(rawValue: "address_shared")
    package static let backfillFailing = Kind(rawValue: "backfill_failing")
    package static let certificateExpiring = Kind(rawValue: "certificate_expiring")
    package static let codeFailing = Kind(rawValue: "code_failing")
    package static let commitsLost = Kind(rawValue: "commits_lost")
    package static let connectionsLow = Kind(rawValue: "connections_low")
    package static let databaseUnavailable = Kind(rawValue: "database_unavailable")
    package static let dependencyMissing = Kind(rawValue: "dependency_missing")
    package static let deploymentUnfinished = Kind(rawValue: "deployment_unfinished")
    package static let diskLow = Kind(rawValue: "disk_low")
    package static let housekeepingFailing = Kind(rawValue: "housekeeping_failing")
    package static let jobStarving = Kind(rawValue: "job_starving")
    package static let jobStuck = Kind(rawValue: "job_stuck")
    package static let jobsFailing = Kind(rawValue: "jobs_failing")
    package static let jobsUnconfined = Kind(rawValue: "jobs_unconfined")
    package static let joinTokenExpiring = Kind(rawValue: "join_token_expiring")
    package static let leaseTooShort = Kind(rawValue: "lease_too_short")
    package static let linkDown = Kind(rawValue: "link_down")
    package static let memberOutdated = Kind(rawValue: "member_outdated")
    package static let noMajority = Kind(rawValue: "no_majority")
    package static let nodeAlone = Kind(rawValue: "node_alone")
    package static let nodeDown = Kind(rawValue: "node_down")
    package static let nodeFailsJobs = Kind(rawValue: "node_fails_jobs")
    package static let nodeUnhealthy = Kind(rawValue: "node_unhealthy")
    package static let queueUnserved = Kind(rawValue: "queue_unserved")
    package static let recordQuota = Kind(rawValue: "record_quota")
    package static let recordsSetAside = Kind(rawValue: "records_set_aside")
    package static let resultsHeld = Kind(rawValue: "results_held")
    package static let retentionFailing = Kind(rawValue: "retention_failing")
    package static let runLost = Kind(rawValue: "run_lost")
    package static let runOutOfOrder = Kind(rawValue: "run_out_of_order")
    package static let runnerBlocked = Kind(rawValue: "runner_blocked")
    package static let runnerStopped = Kind(rawValue: "runner_stopped")
    package static let runnerUnavailable = Kind(rawValue: "runner_unavailable")
    package static let scheduleBlocked = Kind(rawValue: "schedule_blocked")
    package static let scheduleFailing = Kind(rawValue: "schedule_failing")
    package static let scheduleRunsFailing = Kind(rawValue: "schedule_runs_failing")
    package static let scheduleSlow = Kind(rawValue: "schedule_slow")
    package static let serviceAccessLost = Kind(rawValue: "service_access_lost")
    package static let serviceFailing = Kind(rawValue: "service_failing")
    package static let serviceHalted = Kind(rawValue: "service_halted")
    package static let serviceUnplaced = Kind(rawValue: "service_unplaced")
    package static let stateUnreadable = Kind(rawValue: "state_unreadable")
    package static let transferFailing = Kind(rawValue: "transfer_failing")
    package static let webhookFailing = Kind(rawValue: "webhook_failing")
  }
}

extension Problem.Kind {
  /// How the list, `status`, the dashboard and alerts treat a kind.
  package struct Row: Sendable {
    /// `{subject}` stands for the problem's subject, and `{nodes}` for the nodes that report it.
    package let headline: String
    /// Whether work is at a standstill somewhere.
    package let isCritical: Bool
    /// For how many checks, one a second, the condition must hold.
    package let patience: Int
    /// Turns the subject into what to look at next.
    let see: @Sendable (String) -> Problem.Reference

    init(
      _ headline: String, isCritical: Bool = false, patience: Int = 1,
      see: @escaping @Sendable (String) -> Problem.Reference = { _ in .cluster }
    ) {
      (self.headline, self.isCritical, self.patience, self.see) = (headline, isCritical, patience, see)
    }
  }

  /// The patience for a condition that also occurs briefly in a failover or a restart.
  package static let brief = 5

  package var row: Row { Self.rows[self] ?? Row("{subject}: \(rawValue.replacing("_", with: " "))") }

  private static let rows: [Self: Row] = [
    .addressShared: Row("{subject} shares its address with another node", isCritical: true, see: { .node($0) }),
    .backfillFailing: Row("The backfill of {subject} is incomplete", see: { .schedule($0) }),
    .certificateExpiring: Row("A certificate of {subject} needs renewal"),
    .codeFailing: Row("The code of {subject} cannot be prepared on {nodes}", see: { .runner($0) }),
    .commitsLost: Row("The database has lost commits", isCritical: true),
    .connectionsLow: Row("The database is running out of connections"),
    .databaseUnavailable: Row("The database is unavailable to {nodes}", isCritical: true, patience: brief),
    .dependencyMissing: Row("Jobs of {subject} wait for a job that does not exist", see: { .runner($0) }),
    .deploymentUnfinished: Row("A deployment of {subject} is unfinished", see: { .runner($0) }),
    // A store can find the disk full before the next measurement, which the cause quotes.
    .diskLow: Row("Disk space is low on {subject}", patience: 2),
    .housekeepingFailing: Row("A background task of {subject} keeps failing"),
    .jobStarving: Row("A job in queue {subject} has long waited for resources"),
    .jobStuck: Row("Job {subject} is still running long after its timeout", see: { .job($0) }),
    .jobsFailing: Row("The jobs of {subject} keep failing"),
    .jobsUnconfined: Row("Jobs on {subject} can gain an admin's rights"),
    .joinTokenExpiring: Row("Join token {subject} needs a successor"),
    .leaseTooShort: Row("Running work was killed when a node lost the database"),
    .linkDown: Row("{nodes} cannot reach {subject}", patience: brief, see: { .node($0) }),
    .memberOutdated: Row("{subject} is not upgraded yet", patience: brief, see: { .node($0) }),
    .noMajority: Row("{subject} has no majority, and starts no work", isCritical: true, patience: brief),
    .nodeAlone: Row("{subject} has no peers", patience: brief),
    .nodeDown: Row("{subject} is down"),
    .nodeFailsJobs: Row("{subject} fails jobs that succeed elsewhere"),
    .nodeUnhealthy: Row("{subject} is unhealthy", isCritical: true),
    .queueUnserved: Row(
      "Nothing can run the jobs of {subject}", isCritical: true, patience: brief, see: { .runner($0) }),
    .recordQuota: Row("The cluster is running out of room for {subject}", patience: brief),
    .recordsSetAside: Row("{subject} has set outdated definitions aside"),
    .resultsHeld: Row("{subject} holds results that it cannot deliver", patience: brief, see: { .node($0) }),
    .retentionFailing: Row("Retention is failing on {nodes}"),
    .runLost: Row("Run {subject} is on a lost node"),
    .runOutOfOrder: Row("Run {subject} follows a later run", see: { .job($0) }),
    .runnerBlocked: Row(
      "Runner {subject} is blocked by jobs without a timeout", isCritical: true, see: { .runner($0) }),
    // That is deliberate at first, and probably forgotten after an hour.
    .runnerStopped: Row("Runner {subject} is stopped", patience: Int(TestDelays.capped(60) * 60), see: { .runner($0) }),
    .runnerUnavailable: Row("Runner {subject} is unavailable to {nodes}", isCritical: true, see: { .runner($0) }),
    .scheduleBlocked: Row("Schedule {subject} is blocked by an earlier run", isCritical: true, see: { .schedule($0) }),
    .scheduleFailing: Row("Schedule {subject} is failing", isCritical: true, patience: brief, see: { .schedule($0) }),
    .scheduleRunsFailing: Row("The runs of {subject} keep failing", isCritical: true, see: { .schedule($0) }),
    .scheduleSlow: Row("A run of {subject} is taking longer than expected", see: { .schedule($0) }),
    .serviceAccessLost: Row("Service {subject} has lost access to a file", see: { .service($0) }),
    .serviceFailing: Row("Service {subject} is failing", isCritical: true, see: { .service($0) }),
    .serviceHalted: Row("The update of service {subject} has halted", see: { .service($0) }),
    .serviceUnplaced: Row(
      "No node can run service {subject}", isCritical: true, patience: brief, see: { .service($0) }),
    .stateUnreadable: Row("The stored state of {subject} cannot be read", isCritical: true),
    .transferFailing: Row("Jobs of {subject} cannot move to its owner", isCritical: true, see: { .runner($0) }),
    .webhookFailing: Row("Webhook {subject} is failing on {nodes}", patience: brief, see: { .webhook($0) }),
  ]
}
