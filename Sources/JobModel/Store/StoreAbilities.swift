/// All that a node needs from either kind of store. The public protocols cannot gain these requirements without
/// breaking the stores of other packages.
package protocol FullJobStore: AtomicJobStore, JobSurveyStore, PagedOutputStore, RatedStartStore, FileStore, SizedStore
{
  /// Like `JobStore.transition`, and records `ending` with the step's event.
  func transition(
    _ id: JobID, _ step: JobTransition, ending: EndDetails?, accepted: (@Sendable () -> Void)?
  ) async throws(JobStoreError) -> JobRecord
}

/// All that a node needs from a store of its own. `ClusterStore` is the counterpart for a shared one.
package protocol FullEmbeddedStore: FullJobStore, FinishedJobStore, JobNameStore, OutputStagingStore, WebhookOutbox {
  /// Stops retrying writes that fail, so that the node can shut down. The next start recovers their jobs.
  func abandonWrites() async
  /// Makes retention keep the jobs that these stores need.
  func spareJobs(neededBy peers: any PeerStores) async
}

/// A node's store, with a type that says what it can do.
package enum StoreAbilities: Sendable {
  case embedded(any FullEmbeddedStore)
  case shared(any ClusterStore)
  /// The store of another package, which can implement only the public protocols.
  case external(any JobStore)

  package var jobs: any JobStore {
    switch self {
    case .embedded(let store): store
    case .shared(let store): store
    case .external(let store): store
    }
  }

  /// `nil` for an external store.
  package var full: (any FullJobStore)? {
    switch self {
    case .embedded(let store): store
    case .shared(let store): store
    case .external: nil
    }
  }

  package var embedded: (any FullEmbeddedStore)? { if case .embedded(let store) = self { store } else { nil } }
  package var shared: (any ClusterStore)? { if case .shared(let store) = self { store } else { nil } }

  /// Applies a step that ends a job or an attempt.
  package func transition(
    _ id: JobID, _ step: JobTransition, ending: EndDetails?, accepted: (@Sendable () -> Void)? = nil
  ) async throws(JobStoreError) -> JobRecord {
    guard let full else { return try await jobs.transition(id, step, accepted: accepted) }
    return try await full.transition(id, step, ending: ending, accepted: accepted)
  }
}
