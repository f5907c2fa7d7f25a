extension Problem {
  /// What to look at next. Clients and alerts turn it into a link or a command.
  package enum Reference: Hashable, Sendable {
    case job(String)
    case schedule(String)
    case service(String)
    /// `nil` for several runners.
    case runner(String?)
    /// The failed jobs of a runner.
    case failures(String)
    case webhook(String)
    case node(String)
    case cluster
  }

  package var reference: Reference {
    switch kind {
    case .jobStuck, .runOutOfOrder: .job(subject)
    case .scheduleBlocked, .scheduleFailing, .scheduleRunsFailing, .scheduleSlow: .schedule(subject)
    case .runLost: Schedule.firing(of: JobID(trusted: subject)).map { .schedule($0.0.rawValue) } ?? .cluster
    case .serviceAccessLost, .serviceFailing, .serviceHalted, .serviceUnplaced: .service(subject)
    case .codeFailing, .dependencyMissing, .deploymentUnfinished, .runnerStopped, .runnerUnavailable: .runner(subject)
    case .queueUnserved: MessageText.unplaceableJob(in: cause).map { .job($0.id) } ?? .runner(subject)
    case .jobStarving: .runner(nil)
    case .jobsFailing: .failures(runner?.rawValue ?? subject)
    case .webhookFailing: .webhook(subject)
    case .addressShared, .linkDown, .resultsHeld: .node(subject)
    default: .cluster
    }
  }
}
