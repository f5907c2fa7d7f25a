/// What a shared store keeps besides jobs and runners, so that nothing is lost with a node.
package protocol ClusterStore: SharedJobStore, FullJobStore, RunningRowStore {
  /// The length of this process's lease.
  nonisolated var nodeLease: Duration { get }

  /// Like `begin`, and takes over those of these jobs that this node's previous run has executed itself.
  func begin(keeping jobs: [JobID]) async throws(JobStoreError)

  /// Leaves the lease in place when the store closes, so that this node's jobs wait for its next run.
  func keepLease() async

  /// Returns the store's random identity, which copies share, and whether a process has registered in it.
  func identify(session: Int64) async throws(JobStoreError) -> (identity: String, hasSession: Bool)

  /// Returns the dependencies of these jobs, and of some of the jobs that they wait for indirectly, in one request.
  /// A job that has ended or does not exist has none.
  /// - Parameter limit: the most jobs to return, at least `ids.count`.
  func dependencies(startingAt ids: [JobID], limit: Int) async throws(JobStoreError) -> [JobID: [JobID]]

  /// Lists the event logs of all nodes that ever had one.
  func logEnds() async throws(JobStoreError) -> [NodeName: LogEnd]

  /// Makes this process the sender for this node's log, and drops its checkpoints of other webhooks.
  /// - Parameter known: checkpoints from elsewhere, which count if they are ahead of the stored ones.
  /// - Returns: a checkpoint for each webhook; the end of the log for a new one.
  func claimWebhooks(_ names: [String], known: [String: Int64]) async throws(JobStoreError) -> [WebhookCheckpoint]

  /// Makes this process the sender for the undelivered events of nodes without a lease, unless another live one is.
  /// - Returns: all such logs for which this process is the sender.
  func adoptWebhooks(_ names: [String]) async throws(JobStoreError) -> [WebhookCheckpoint]

  /// Advances checkpoints, of any node.
  func advanceWebhooks(_ checkpoints: [WebhookCheckpoint]) async throws(JobStoreError)
}

/// The end of a node's event log.
package struct LogEnd: Hashable, Sendable {
  package let position: Int64
  /// Whether retention has deleted all its events.
  package let isEmpty: Bool

  package init(position: Int64, isEmpty: Bool) { (self.position, self.isEmpty) = (position, isEmpty) }
}

/// The position in a node's event log up to which no delivery to a webhook is pending.
package struct WebhookCheckpoint: Hashable, Sendable {
  package let webhook: String
  package let node: NodeName
  package let position: Int64

  package init(webhook: String, node: NodeName, position: Int64) {
    (self.webhook, self.node, self.position) = (webhook, node, position)
  }
}
