@testable import Hosting
@testable import JobModel
@testable import Registry

extension ScriptedStore: SharedJobStore {
  /// What the store reports about the cluster.
  struct SharedState {
    var isLeaseOver = false
    var leases: [PeerLease] = []
    var runners: [OwnedRunner] = []
    var waiting: [WaitingJob] = []
    var running: [RunningJob] = []
    /// How often a backlog's snapshot was read.
    var snapshots = 0
  }

  func report(_ state: SharedState) { shared = state }

  nonisolated var session: Int64 { 1 }
  func declareLeaseOver() -> Bool { shared.isLeaseOver }
  func peerLeases() -> [PeerLease] { shared.leases }
  func end(_ leases: [NodeLease]) -> [NodeLease] {
    shared.leases.removeAll { leases.map(\.asRead).contains($0) }
    return leases
  }
  func leaseholders() -> Set<NodeName> { [NodeName(trusted: "n")] }
  func ownedRunners() -> [OwnedRunner] { shared.runners }
  func check() -> SharedStoreCheck { SharedStoreCheck(lost: [], first: Array(shared.waiting.prefix(1))) }
  func backlog(of runners: [RunnerName], limit: Int) -> SharedBacklog {
    shared.snapshots += 1
    return SharedBacklog(waiting: waiting(runners, after: .min, limit: limit), running: shared.running)
  }
  func waiting(_ runners: [RunnerName], after position: Int64, limit: Int) -> [WaitingJob] {
    Array(shared.waiting.filter { runners.contains($0.runner) && $0.position > position }.prefix(limit))
  }
  func createForOwner(_ record: JobRecord) async throws(JobStoreError) -> JobCreation {
    try await create(record, output: nil)
  }
  func enqueueForOwner(_ id: JobID) async throws(JobStoreError) -> JobRecord {
    try await transition(id, .enqueue(at: .now))
  }
  func place(_ id: JobID) async throws(JobStoreError) -> JobPlace {
    let record = try await record(id)
    return JobPlace(runner: record.job.runner, status: record.status, node: nil)
  }

  // No test depends on the following.
  func observe(_ handler: @escaping @Sendable (SharedStoreEvent) -> Void) {}
  func begin() {}
  func leaseLoss() -> String? { nil }
  func noteJoined(at address: String) {}
  func leases(of node: NodeName, at address: String) -> [NodeLease] { [] }
  func claim(_ runners: [RegisteredRunner], consented: Bool) -> [RegisteredRunner] { runners }
  func release(_ runners: [RunnerName]) {}
  func recoverRunning(_ runners: [RunnerSettings], abandoned: [RunningJob]) {}
  func adoptLeased(_ jobs: [RunningJob]) -> [JobRecord] { [] }
  func abandonWrites() {}
  func sharedStatus() -> SharedStoreStatus {
    SharedStoreStatus(leaseRemaining: nil, connectionsMade: 0, schema: 1, knownSchema: 1)
  }
}

/// Runs a test with the parts of a node `n` on a scripted shared store. Its placement loop does not run.
func withRegistry(_ body: @escaping @Sendable (RunnerRegistry, ScriptedStore) async throws -> Void) async throws {
  try await withContext { context, store in
    let registry = RunnerRegistry(context: context)
    try await body(registry, store)
    await registry.ownership.close()
  }
}
