/// Something that is wrong and needs an operator if it lasts.
package struct Problem: Hashable, Sendable {
  /// Not an enum, so that the kinds of a newer peer pass through.
  package struct Kind: Hashable, Sendable {
    package let rawValue: String
    package init(rawValue: String) { self.rawValue = rawValue }

    package static let certificateExpiring = Kind(rawValue: "certificate_expiring")
    package static let joinTokenExpiring = Kind(rawValue: "join_token_expiring")

    package static let commitsLost = Kind(rawValue: "commits_lost")
    package static let connectionsLow = Kind(rawValue: "connections_low")
    package static let databaseUnavailable = Kind(rawValue: "database_unavailable")
    package static let leaseTooShort = Kind(rawValue: "lease_too_short")
    package static let diskLow = Kind(rawValue: "disk_low")
    package static let retentionFailing = Kind(rawValue: "retention_failing")
    package static let housekeepingFailing = Kind(rawValue: "housekeeping_failing")
    package static let recordQuota = Kind(rawValue: "record_quota")

    package static let nodeDown = Kind(rawValue: "node_down")
    package static let nodeFailsJobs = Kind(rawValue: "node_fails_jobs")
    package static let nodeUnhealthy = Kind(rawValue: "node_unhealthy")

    package static let addressShared = Kind(rawValue: "address_shared")
    package static let linkDown = Kind(rawValue: "link_down")
    package static let nodeAlone = Kind(rawValue: "node_alone")
    package static let recordsSetAside = Kind(rawValue: "records_set_aside")
    package static let stateUnreadable = Kind(rawValue: "state_unreadable")

    package static let queueUnserved = Kind(rawValue: "queue_unserved")
    package static let runnerStopped = Kind(rawValue: "runner_stopped")
    package static let runnerUnavailable = Kind(rawValue: "runner_unavailable")
    package static let codeFailing = Kind(rawValue: "code_failing")
    package static let deploymentUnfinished = Kind(rawValue: "deployment_unfinished")
    package static let jobsFailing = Kind(rawValue: "jobs_failing")
    package static let jobStuck = Kind(rawValue: "job_stuck")
    package static let jobStarving = Kind(rawValue: "job_starving")
    package static let resultsHeld = Kind(rawValue: "results_held")
    package static let scheduleFailing = Kind(rawValue: "schedule_failing")
    package static let scheduleBlocked = Kind(rawValue: "schedule_blocked")
    package static let scheduleRunsFailing = Kind(rawValue: "schedule_runs_failing")
    package static let scheduleSlow = Kind(rawValue: "schedule_slow")
    package static let dependencyMissing = Kind(rawValue: "dependency_missing")
    package static let runLost = Kind(rawValue: "run_lost")
    package static let runOutOfOrder = Kind(rawValue: "run_out_of_order")
    package static let webhookFailing = Kind(rawValue: "webhook_failing")

    package static let serviceAccessLost = Kind(rawValue: "service_access_lost")
    package static let serviceFailing = Kind(rawValue: "service_failing")
    package static let serviceHalted = Kind(rawValue: "service_halted")
    package static let serviceUnplaced = Kind(rawValue: "service_unplaced")

    /// For how many checks the condition must hold. These also occur briefly in a failover or a restart.
    var patience: Int {
      // A store can find the disk full before the next measurement, which the cause quotes.
      if self == .diskLow { return 2 }
      let brief: [Kind] = [
        .databaseUnavailable, .nodeAlone, .queueUnserved, .scheduleFailing, .webhookFailing, .serviceUnplaced,
        .resultsHeld, .recordQuota, .linkDown,
      ]
      return brief.contains(self) ? 5 : 1
    }
  }

  package let kind: Kind
  /// The name of the node, runner, job, schedule, run, service or webhook.
  package let subject: String
  /// The runner whose restricted keys may see the problem.
  package let runner: RunnerName?
  package internal(set) var cause: String
  package internal(set) var remedy: String

  package init(_ kind: Kind, subject: String, runner: RunnerName? = nil, cause: String, remedy: String) {
    (self.kind, self.subject, self.runner, self.cause, self.remedy) = (kind, subject, runner, cause, remedy)
  }

  package static let remedyForUnplacedService = "check its runner and nodes, or stop the service"

  /// The remedy for a key that is limited to some runners, which must not learn of other runners' jobs.
  package var limitedRemedy: String { kind == .serviceUnplaced ? Self.remedyForUnplacedService : remedy }

  /// Stays the same while the cause changes.
  var id: [UInt8] { Array("\(kind.rawValue)\n\(subject)".utf8) }
}

extension [Problem] {
  package var subjectsByKind: [Problem.Kind: Set<String>] {
    Dictionary(grouping: self, by: \.kind).mapValues { Set($0.map(\.subject)) }
  }
}
