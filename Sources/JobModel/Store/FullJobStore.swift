/// All that a node needs from either kind of store.
package protocol FullJobStore: AtomicJobStore, JobSurveyStore, PagedOutputStore, RatedStartStore, FileStore, SizedStore
{
  /// For the code that wires a node, and for the few steps that exist for only one kind.
  var kind: StoreKind { get }

  /// Like `JobStore.transition`, and records `ending` with the step's event.
  func transition(
    _ id: JobID, _ step: JobTransition, ending: EndDetails?, accepted: (@Sendable () -> Void)?
  ) async throws(JobStoreError) -> JobRecord

  /// Applies steps in order, so that they can share a commit. Each succeeds or fails by itself.
  /// - Parameter accepted: as for a single step, with its index.
  func transition(all steps: [JobStep], accepted: (@Sendable (Int) -> Void)?) async -> [StepResult]

  /// Why the database is down for all nodes. Work waits for it. An embedded store has no such outage.
  func outage() async -> String?
  /// Why this node's own disk refuses the store's writes. With a shared store, the leases tell who can write.
  func diskFault() async -> String?
  /// Looks up jobs for a peer. A shared store returns nothing, since peers read it themselves.
  func summaries(_ ids: [JobID]) async -> [JobSummary?]
  /// The nodes that hold a lease on the store. An embedded store has none.
  func leaseholders() async throws(JobStoreError) -> Set<NodeName>
}

/// All that a node needs from a store of its own. `ClusterStore` is the counterpart for a shared one.
package protocol FullEmbeddedStore: FullJobStore, FinishedJobStore, JobNameStore, OutputStagingStore, WebhookOutbox {
  /// Stops retrying writes that fail, so that the node can shut down. The next start recovers their jobs.
  func abandonWrites() async
  /// Makes retention keep the jobs that these stores need.
  func spareJobs(neededBy peers: any PeerStores) async
}

/// Whether a store belongs to one node or to the whole cluster, with the operations of that kind.
package enum StoreKind: Sendable {
  case embedded(any FullEmbeddedStore)
  case shared(any ClusterStore)
}

extension FullEmbeddedStore {
  package var kind: StoreKind { .embedded(self) }
  package func outage() async -> String? { nil }
  package func diskFault() async -> String? { await unavailability() }
  package func leaseholders() async throws(JobStoreError) -> Set<NodeName> { [] }
}

extension ClusterStore {
  package var kind: StoreKind { .shared(self) }
  package func outage() async -> String? { await unavailability() }
  package func diskFault() async -> String? { nil }
  package func summaries(_ ids: [JobID]) async -> [JobSummary?] { [] }
}

extension FullJobStore {
  package var asEmbedded: (any FullEmbeddedStore)? { if case .embedded(let store) = kind { store } else { nil } }
  package var asShared: (any ClusterStore)? { if case .shared(let store) = kind { store } else { nil } }

  /// Applies a step that ends a job or an attempt.
  package func transition(_ id: JobID, _ step: JobTransition, ending: EndDetails?) async throws(JobStoreError)
    -> JobRecord
  {
    try await transition(id, step, ending: ending, accepted: nil)
  }
}
