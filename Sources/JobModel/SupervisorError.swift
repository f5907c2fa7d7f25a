/// Why the domain refuses a call. `SupervisorAPI` turns these into JSON-RPC errors, in one place.
public enum SupervisorError: Error, Hashable, Sendable {
  /// No runner of this name is registered.
  case runnerNotFound(RunnerName)
  /// The runner is registered with another queue.
  case queueConflict(RunnerName, QueueName)
  /// The runner's current state does not allow the call. The string gives the reason.
  case runnerState(RunnerName, RunnerState, String)
  /// The runner may not use this executor, or the node has none of that name. `allowed` lists the usable ones.
  case executorNotAllowed(ExecutorName, RunnerName, allowed: [ExecutorName])
  /// A field of the job is invalid, for example because it cannot be passed to its executor.
  case invalidJob(field: String, reason: String)
  /// The node is stopping and takes no more work.
  case stopping
  /// The node has not joined its cluster yet.
  case joining
  /// The target node is unreachable; the request was not sent.
  case nodeNotReached(NodeName, String)
  /// Outcome unknown: the node was lost or timed out while the call was in flight.
  case callLost(NodeName, String)
  /// The runner's owner, or the nodes that may hold the job, are unreachable. The string gives the reason.
  case ownerUnreachable([NodeName], String)
  /// The job is being transferred to the given node, its runner's new owner.
  case moving(JobID, to: NodeName)
  /// The named node is unknown, is not a live member or cannot do what is asked. Without a node, the cluster's state
  /// forbids the call, as when no node could take over. The string gives the reason.
  case nodeUnavailable(NodeName?, String)
  /// The job is outside the call's `JobScope`; to the caller, it does not exist.
  case outOfScope(JobID)
  /// The worker no longer holds this job: its lease expired, was ended or belongs to an earlier attempt.
  case leaseOver(JobID)
  /// Another job of the runner has the same unique key.
  case duplicate(of: JobID)
  /// Nothing was done, because the node lacks these voters for a majority.
  case noMajority([NodeName])
  /// One of these unreachable nodes may hold the job's id or unique key.
  case nameHeld(JobID, by: [NodeName])
  /// The store refused.
  case store(JobStoreError)
}

/// Evaluates a call to a store, and wraps its error in `SupervisorError.store`.
package func mappingStoreErrors<Value>(
  _ body: @autoclosure () async throws(JobStoreError) -> Value
) async throws(SupervisorError) -> Value {
  do { return try await body() } catch { throw .store(error) }
}

extension SupervisorError {
  /// Whether the same call may succeed later.
  package var isTransient: Bool {
    switch self {
    case .store(.unavailable), .nodeNotReached, .callLost, .ownerUnreachable, .stopping, .joining, .moving, .noMajority,
      .nameHeld:
      true
    default: false
    }
  }

  /// Whether the node could not be called, or was lost during the call.
  package var isUnreachable: Bool {
    switch self {
    case .nodeNotReached, .callLost, .ownerUnreachable: true
    default: false
    }
  }
}
