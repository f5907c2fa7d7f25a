// The owner chooses the release of each attempt when it records the start, so a job that has waited gets the current one.
// Only a step of a pipeline keeps that of its submission.

extension Runner {
  /// An attempt that a node executes, with its runner's release applied.
  struct Start {
    let record: JobRecord
    let job: Job
  }

  /// Like `recordStart`, for an attempt on this node or on a peer.
  /// - Returns: `nil` also for a job whose release is gone, which would run with the wrong code.
  func recordStart(onNode ticket: Backlog.Ticket, by lease: JobLease?) async -> Start? {
    guard ticket.executor != .echo, let deployment = catalog.deployments[ticket.runner] else {
      return await recordStart(ticket, by: lease).map { Start(record: $0, job: $0.job) }
    }
    let release = deployment.release(kept: ticket.executor == .task ? nil : ticket.release)
    var details: EndDetails?
    if let release, !release.isEmpty {
      let owner = lease == nil ? nil : execution.settings.node
      details = EndDetails(startReason: MessageText.start(release: release.id, leasedFrom: owner))
    }
    guard let record = await recordStart(ticket, by: lease, details) else { return nil }
    guard let release = deployment.release(for: record.job) else {
      await finish(ticket.id, .notStarted("its release is gone; a retry gives it the current one", nil))
      await conclude(ticket)
      return nil
    }
    return Start(record: record, job: release.applied(to: record.job))
  }
}
