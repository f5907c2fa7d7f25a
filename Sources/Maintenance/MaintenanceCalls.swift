import Cluster

// The peer calls about a node's decommissioning, its export and a move of its store.

extension Calls {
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
}

extension NodeMaintenance {
  package nonisolated func serve(in calls: inout CallTable, _ jobs: LocalJobs) {
    calls.serve(Calls.holdings) { try await self.holdings() }
    calls.serve(Calls.decommission) { try await self.decommission() }
    calls.serve(Calls.adoptJobs) { adopted, ages in try await self.adopt(adopted, ages: ages) }
    calls.serve(Calls.adoptOutput) { page, id in try await jobs.add(page, to: id) }
    calls.serve(Calls.adoptWebhooks) { messages in try await self.adopt(messages) }
    calls.serve(Calls.delete) { id, scope in
      try await self.changingFinishedJob { try await jobs.delete(id, of: scope) }
    }
    calls.serve(Calls.retry) { id, scope in
      try await self.changingFinishedJob { try await jobs.retry(id, of: scope) }
    }
    calls.serve(Calls.retryLonger) { id, scope, timeout in
      try await self.changingFinishedJob { try await jobs.retry(id, of: scope, timeout: timeout) }
    }
    calls.serve(Calls.changeClosingJob) { id, change in
      guard change == .retry || change == .delete else { return try await jobs.change(closingJob: id, change) }
      try await self.changingFinishedJob { try await jobs.change(closingJob: id, change) }
    }
  }
}

extension TransferHandlers {
  package nonisolated func serve(in calls: inout CallTable) {
    calls.serve(Calls.export) { call in try await self.export(call) }
    calls.serve(Calls.moveStore) { call in try await self.move(call) }
    calls.serve(Calls.moveStoreWithLease) { call, seconds in
      var call = call
      call.leaseSeconds = seconds
      return try await self.move(call)
    }
    calls.serve(Calls.tryMove) { url, count in try await self.moveTrials(url, count) }
  }
}
