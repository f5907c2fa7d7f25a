import Cluster
import Gossip

// The peer calls about jobs that run on remote workers, or on other nodes than their owner.

extension Calls {
  /// Leases jobs of a local runner to a long-polling worker.
  static let fetch = Call<WorkRequest, [LeasedJob]>(
    "$s10Supervisor04NodeA0C5fetchySayAA9LeasedJobVGAA11WorkRequestVYaKFTE")
  /// Stores output uploaded by a worker. Returns `true` once it is on disk, or `false` if it exceeds the limit.
  static let keep = Call<(OutputPiece, WorkLease), Bool>(
    "$s10Supervisor04NodeA0C4keep_2ofSbAA11OutputPieceV_AA9WorkLeaseVtYaKFTE")
  /// Records the outcome that a worker reports. Returns once it is on disk.
  static let finish = Call<(WorkLease, WorkOutcome), Void>(
    "$s10Supervisor04NodeA0C6finishyyAA9WorkLeaseV_AA0D7OutcomeVtYaKFTE")
  /// Records a worker's reports, and leases its next jobs in the same commit. The number is `WorkRequest.window`.
  static let exchangeLeases = Call<([LeaseEnd], Int, WorkRequest?), LeaseExchange>("work.exchangeLeases")
  /// The same for a node that executes jobs. It takes windows of any size.
  static let exchangeWork = Call<([LeaseEnd], WorkOrder?), LeaseExchange>("work.exchange")
  /// A worker gives a job back.
  static let giveBack = Call<WorkLease, Void>("$s10Supervisor04NodeA0C8giveBackyyAA9WorkLeaseVYaKFTE")
  /// Lists the remote workers that this node has heard from.
  package static let workers = Call<[RunnerName]?, [WorkerStatus]>("workers.list")
  /// Waits until local runners have a job that the caller could execute, or an offer that it knows no longer holds. The
  /// caller reserves only what an offer tells it to.
  static let awaitSizes = Call<(ExecutingNode, ResourceAmounts, NodeRoom, [RunnerOffer]), [RunnerOffer]>("work.sizes")
  /// Like `takeSizedWork`, for a caller that has room for any of some sizes of an offer.
  static let takeFittingWork = Call<(WorkOrder, [ResourceAmounts], SizeOffer), WorkDelivery>("work.takeFitting")
  /// Like `takeWork`, for a caller that has reserved `size` for each job.
  static let takeSizedWork = Call<(WorkOrder, ResourceAmounts), [LeasedJob]>("work.takeSized")
  /// Leases jobs to the caller, without waiting for any.
  static let takeWork = Call<WorkOrder, [LeasedJob]>("work.take")
  /// Records the end of an attempt, and leases the caller's next jobs in the same commit.
  static let reportWork = Call<(WorkLease, AttemptReport, WorkOrder?), [LeasedJob]>("work.report")
  /// Like `reportWork`, for an attempt in whose output secrets were replaced.
  static let reportMaskedWork = Call<(WorkLease, AttemptReport, MaskCounts, WorkOrder?), [LeasedJob]>(
    "work.reportMasked")
  /// Reports a job that the caller could not start. The report applies only if no other site is left to try.
  static let reportUnstarted = Call<(WorkLease, AttemptReport, StartFault), Void>("work.unstarted")
  /// Reports a failure together with what its worker wants to become of the job.
  static let reportAdvised = Call<(WorkLease, AttemptReport, FailureAdvice, MaskCounts?), Void>("work.reportAdvised")
  /// Like `reportWork`, with the times of the output and all else that the report's encoding lacks.
  static let reportTimedWork = Call<(WorkLease, TimedReport, WorkOrder?), [LeasedJob]>("work.reportTimed")
  /// Like `reportTimedWork`, for an attempt whose leftover processes were killed.
  static let reportLeftovers = Call<(WorkLease, TimedReport, LeftoverProcesses, WorkOrder?), [LeasedJob]>(
    "work.reportLeftovers")
  /// Reports that the worker which holds a lease has died.
  static let reportLoss = Call<WorkLease, Void>("work.reportLoss")
  /// Identifies this process, for an owner that may have leased jobs to an earlier one.
  static let currentRun = Call<Void, NodeRun>("node.run")
  /// Lists the numbers of the leases whose ends are in this node's spool, for an owner that has noticed its restart.
  static let spooledLeases = Call<Void, [UInt64]>("work.spooled")

  /// Returns those of the leases granted to this process that it has never received, and refuses them from now on.
  static let disownLeases = Call<(NodeRun, [UInt64]), [UInt64]>("work.disown")

  package static let jobIsolation = Call<Void, NodeIsolation>("node.isolation")
  /// Reports on the node's automatic confinement, which it starts first if the argument is true.
  package static let confinement = Call<Bool, ConfinementReport>("node.confinement")
  package static let activity = Call<Void, NodeActivity>("node.activity")
  /// Stops a job that this node executes for the caller. Returns whether it has the job.
  static let stopWork = Call<WorkLease, Bool>("work.stop")
}

extension LocalLeases {
  package nonisolated func serve(in calls: inout CallTable, _ clusterWork: ClusterWork) {
    @Sendable func finish(_ lease: WorkLease, _ report: AttemptReport, next: WorkOrder?) async throws -> [LeasedJob] {
      try await self.finish(lease, report) { if let next { await clusterWork.offers.take(next) } else { [] } }
    }
    calls.serve(Calls.fetch) { request in try await self.fetch(request) }
    calls.serve(Calls.renew) { lease in try await self.renew(lease) }
    calls.serve(Calls.keep) { piece, lease in try await self.keep(piece, of: lease) }
    calls.serve(Calls.finish) { lease, outcome in _ = try await self.finish(lease, AttemptReport(.finished(outcome))) }
    calls.serve(Calls.giveBack) { lease in _ = try await self.finish(lease, AttemptReport(.released)) }
    calls.serve(Calls.exchangeLeases) { ends, window, request in
      var request = request
      request?.window = min(window, LeaseWindow.maximumJobs)
      return await self.exchange(ends, fetching: request)
    }
    calls.serve(Calls.exchangeWork) { ends, next in
      await self.exchange(ends) {
        if let next { await clusterWork.offers.take(next, window: LeaseWindow.maximumJobs) } else { [] }
      }
    }
    calls.serve(Calls.workers) { runners in await self.workers(of: runners) }
    calls.serve(Calls.awaitSizes) { node, capacity, room, known in
      await clusterWork.offers.wait(node, capacity: capacity, room: room, known: known)
    }
    calls.serve(Calls.takeFittingWork) { order, sizes, known in
      await clusterWork.offers.take(order, anyOf: sizes, in: known)
    }
    calls.serve(Calls.takeSizedWork) { order, size in await clusterWork.offers.take(order, size: size) }
    calls.serve(Calls.takeWork) { order in await clusterWork.offers.take(order) }
    calls.serve(Calls.reportWork) { lease, report, next in try await finish(lease, report, next: next) }
    calls.serve(Calls.reportMaskedWork) { lease, report, masked, next in
      var report = report
      report.masked = masked
      return try await finish(lease, report, next: next)
    }
    calls.serve(Calls.reportUnstarted) { lease, report, fault in
      var report = report
      report.startFault = fault
      try await self.finish(lease, report)
    }
    calls.serve(Calls.reportAdvised) { lease, report, advice, masked in
      var report = report
      report.advice = advice
      report.masked = masked
      try await self.finish(lease, report)
    }
    calls.serve(Calls.reportTimedWork) { lease, timed, next in try await finish(lease, timed.report, next: next) }
    calls.serve(Calls.reportLeftovers) { lease, timed, leftovers, next in
      var report = timed.report
      report.leftovers = leftovers
      return try await finish(lease, report, next: next)
    }
    calls.serve(Calls.reportLoss) { lease in _ = try await self.finish(lease, AttemptReport(.expired)) }
  }
}

extension ResultSpool {
  package nonisolated func serve(in calls: inout CallTable) {
    calls.serve(Calls.spooledLeases) { await self.endedLeases.map(\.number) }
  }
}

extension ClusterWork {
  /// Serves the calls about this node as one that executes jobs.
  package func serve(in calls: inout CallTable) {
    let startedAt = ContinuousClock.now
    calls.serve(Calls.stopWork) { lease in await self.stop(lease) }
    calls.serve(Calls.currentRun) {
      guard case let run = self.run, !run.address.isEmpty else { throw SupervisorError.joining }
      return run
    }
    calls.serve(Calls.jobIsolation) { self.isolation }
    calls.serve(Calls.confinement) { starts in try await self.confinement(starting: starts) }
    calls.serve(Calls.activity) {
      NodeActivity(
        slots: self.slotUsage, uncappedJobs: self.uncappedJobs,
        uptimeMilliseconds: Int(startedAt.duration(to: .now) / .milliseconds(1)), resources: self.resourceLoad)
    }
  }
}

extension Peer {
  /// Reports an attempt with the call that has room for its start fault, leftovers, times, advice or mask counts.
  func report(_ report: AttemptReport, of lease: WorkLease, next: WorkOrder? = nil) async throws -> [LeasedJob] {
    if let fault = report.startFault {
      try await call(Calls.reportUnstarted, (lease, report, fault))
      return []
    }
    if let leftovers = report.leftovers {
      return try await call(Calls.reportLeftovers, (lease, TimedReport(report), leftovers, next: next))
    }
    if report.times != nil { return try await call(Calls.reportTimedWork, (lease, TimedReport(report), next: next)) }
    if let advice = report.advice {
      try await call(Calls.reportAdvised, (lease, report, advice, report.masked))
      return []
    }
    guard let masked = report.masked else { return try await call(Calls.reportWork, (lease, report, next: next)) }
    return try await call(Calls.reportMaskedWork, (lease, report, masked, next: next))
  }
}
