import Cluster
import EventLoop

// The peer calls about a node as a whole: its figures, its export and its decommissioning.

extension Calls {
  /// Returns this node's per-minute job statistics for the last hour, omitting idle minutes.
  static let history = Call<Void, [JobMinute]>("$s10Supervisor04NodeA0C7historySayAA9JobMinuteVGyYaKFTE")
  static let openProblems = Call<Void, [OpenProblem]>("node.problems")
  /// The webhooks of this node.
  static let webhooks = Call<Void, [WebhookStatus]>("$s10Supervisor04NodeA0C8webhooksSayAA13WebhookStatusVGyYaKFTE")
  static let holdings = Call<Void, NodeHoldings>("node.holdings")
  /// Continues this node's decommissioning. Returns what it still holds, or `nil` once it shuts down.
  static let decommission = Call<Void, NodeHoldings?>("node.decommission")
  /// Stores the jobs of a peer that is being decommissioned. Returns their ids here, once they are on disk.
  static let adoptJobs = Call<([WholeJob], [Int]), [JobID]>("jobs.adopt")
  /// Likewise for the output that was too large to come with such a job.
  static let adoptOutput = Call<(OutputPage, JobID), Void>("output.adopt")
  /// Likewise for webhook messages. Returns `false` if this node lacks their webhook.
  static let adoptWebhooks = Call<[PendingWebhook], Bool>("webhooks.adopt")
  /// Carries out one step of an export. The result's type depends on the step.
  static let export = Call<ExportCall, WireBytes>("store.export")
  /// Carries out one step of a move to PostgreSQL.
  static let moveStore = Call<MoveCall, MoveReport>("store.move")
  /// Like `moveStore`, with the node lease to configure.
  static let moveStoreWithLease = Call<(MoveCall, Double), MoveReport>("store.moveWithLease")
  /// Holds this many connections to the database of a planned move.
  static let tryMove = Call<(String, Int), MoveTrial>("store.tryMove")
  /// Identifies this process, for an owner that may have leased jobs to an earlier one.
  static let currentRun = Call<Void, NodeRun>("node.run")
  static let jobIsolation = Call<Void, NodeIsolation>("node.isolation")
  static let activity = Call<Void, NodeActivity>("node.activity")
  static let diskSpace = Call<Void, NodeSpace>("node.space")
}

extension CallTable {
  mutating func serveNode(
    _ jobs: LocalJobs, _ clusterWork: ClusterWork, _ maintenance: NodeMaintenance, _ providers: NodeProviders
  ) {
    let (local, startedAt) = (jobs.local, ContinuousClock.now)
    serve(Calls.history) { local.measurements.lastHour }
    serve(Calls.openProblems) { local.problemList.withLock { $0.open } }
    serve(Calls.webhooks) { await providers.webhooks() }
    serve(Calls.carryWebhook) { request in await providers.carrier?.carry(request) }
    serve(Calls.testWebhook) { name in await providers.carrier?.sendTest(to: name) }
    serve(Calls.holdings) { try await maintenance.holdings() }
    serve(Calls.decommission) { try await maintenance.decommission() }
    serve(Calls.adoptJobs) { adopted, ages in try await maintenance.adopt(adopted, ages: ages) }
    serve(Calls.adoptOutput) { page, id in try await jobs.add(page, to: id) }
    serve(Calls.adoptWebhooks) { messages in try await maintenance.adopt(messages) }
    serve(Calls.export) { call in try await providers.export(call) }
    serve(Calls.moveStore) { call in try await providers.move(call) }
    serve(Calls.moveStoreWithLease) { call, seconds in
      var call = call
      call.leaseSeconds = seconds
      return try await providers.move(call)
    }
    serve(Calls.tryMove) { url, count in try await providers.moveTrials(url, count) }
    serve(Calls.currentRun) {
      guard case let run = clusterWork.run, !run.address.isEmpty else { throw SupervisorError.joining }
      return run
    }
    serve(Calls.jobIsolation) { clusterWork.isolation }
    serve(Calls.activity) {
      NodeActivity(
        slots: clusterWork.slotUsage, uncappedJobs: clusterWork.uncappedJobs,
        uptimeMilliseconds: Int(startedAt.duration(to: .now) / .milliseconds(1)), resources: clusterWork.resourceLoad)
    }
    serve(Calls.diskSpace) { await jobs.ownSpace() }
  }
}
