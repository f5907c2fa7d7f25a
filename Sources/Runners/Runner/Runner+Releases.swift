// The owner chooses the release of each attempt when it records the start, so a job that has waited gets the current one.
// Only a step of a pipeline keeps that of its submission.

extension Runner {
  /// An attempt that a node executes, with its runner's release applied.
  struct Start {
    let record: JobRecord
    let job: Job
  }

  /// Like `recordStarts`, for attempts on this node or on a peer.
  /// - Returns: `nil` also for a job whose release is gone, which would run with the wrong code.
  func recordStarts(onNode planned: [PlannedStart]) async -> [Start?] {
    let deployments = planned.map { $0.ticket.executor == .echo ? nil : catalog.deployments[$0.ticket.runner] }
    var planned = planned
    for case (let index, let deployment?) in deployments.enumerated() {
      let ticket = planned[index].ticket
      guard let release = deployment.release(kept: ticket.executor == .task ? nil : ticket.release), !release.isEmpty
      else { continue }
      let owner = planned[index].lease == nil ? nil : execution.settings.node
      planned[index].details = EndDetails(reason: MessageText.start(release: release.id, leasedFrom: owner))
    }
    var starts: [Start?] = []
    for (index, record) in await recordStarts(planned).enumerated() {
      guard let record, let deployment = deployments[index] else {
        starts.append(record.map { Start(record: $0, job: $0.job) })
        continue
      }
      let release = deployment.release(for: record.job)
      starts.append(release.map { Start(record: record, job: $0.applied(to: record.job)) })
      guard release == nil else { continue }
      await finish(record.job.id, .notStarted("its release is gone; a retry gives it the current one", nil))
      await conclude(planned[index].ticket)
    }
    return starts
  }
}
