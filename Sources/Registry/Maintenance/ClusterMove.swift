import Cluster
import Gossip

/// One step of a move to PostgreSQL at one node (docs/internals/store-move.md).
package struct MoveCall: Sendable {
  package enum Step: String, CaseIterable, Sendable, WireValue {
    /// Checks that the node could move, and changes nothing.
    case check
    /// Keeps the node from starting jobs for a while.
    case pause
    /// Makes an idle node note the attempt durably.
    case bind
    /// Ends the pause. The caller knows that the attempt, if it names one, will never be committed.
    case release
  }

  package typealias Handler = @Sendable (MoveCall) async throws(SupervisorError) -> MoveReport

  package let step: Step
  /// The connection string, for the steps that use the database.
  package let url: String
  /// The attempt's random id; 0 for none.
  package let attempt: Int

  package init(_ step: Step, url: String = "", attempt: Int = 0) {
    (self.step, self.url, self.attempt) = (step, url, attempt)
  }
}

extension MoveCall: WireValue {
  package func encode(into writer: inout WireWriter) { writer.add(each: step, url, attempt) }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (step, url, attempt) = try reader.values()
  }
}

/// A node's response to a `MoveCall`. Each step fills in what it has found out.
package struct MoveReport: Sendable {
  /// Identifies the database that the node has reached.
  package var database = ""
  package var jobs = 0
  package var finishedJobs = 0
  /// The node's `retention.max_jobs`.
  package var retainedJobs = 0
  /// The size of the SQLite file.
  package var bytes = 0
  /// The attempts that it executes, or has leased to workers and peers.
  package var running = 0
  /// The jobs that are on their way to or from a peer.
  package var transfers = 0
  /// Whether it has noted the attempt.
  package var isBound = false

  package var isIdle: Bool { running == 0 && transfers == 0 }

  package init() {}
}

extension MoveReport: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(each: database, jobs, finishedJobs, retainedJobs, bytes, running, transfers, isBound)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (database, jobs, finishedJobs, retainedJobs, bytes, running, transfers, isBound) = try reader.values()
  }
}

/// What a move to PostgreSQL needs of the running cluster. The move itself is made outside of this target.
package actor ClusterMove: NodeActor {
  /// Explains the pause to an operator.
  package static let notice = "no job starts while `hero-supervisor store move` waits for the running ones"

  package nonisolated let services: NodeServices
  private nonisolated let router: Router
  private nonisolated let ownership: any RunnerOwnership
  private nonisolated let maintenance: NodeMaintenance
  private nonisolated let providers: NodeProviders

  init(
    _ services: NodeServices, _ router: Router, _ ownership: any RunnerOwnership, _ maintenance: NodeMaintenance,
    _ providers: NodeProviders
  ) {
    self.services = services
    self.router = router
    self.ownership = ownership
    self.maintenance = maintenance
    self.providers = providers
  }

  /// Installs the handler of this node's steps.
  package func provideMoves(by handler: @escaping MoveCall.Handler) async { await providers.provideMoves(by: handler) }

  package func requireOpen() throws(SupervisorError) { try services.lifecycle.requireOpen() }

  /// The members that are up, including this node, and those that are down. Both are sorted.
  package var members: (present: [NodeName], absent: [NodeName]) {
    (([node] + view.ownership.peers).sorted(), view.ownership.absent)
  }

  /// The live members whose release cannot move, each with its version.
  package var olderMembers: [String] {
    let older = view.ownership.members.values.filter { $0.isPresent && !$0.supports(.storeMove) }
    return older.map { "\($0.name) (\($0.profile.version))" }.sorted()
  }

  /// The runners that peers own, each with that peer as its `newOwner`.
  package var runnersOfPeers: [RegisteredRunner] {
    view.ownership.claims.filter { $0.value.ownerName != node }.map { RegisteredRunner(releasedTo: $0.value, $0.key) }
  }

  /// Carries out a step at a node, which may be this one.
  package func perform(_ call: MoveCall, at node: NodeName) async throws(SupervisorError) -> MoveReport {
    try await router.ask(node, within: .seconds(30), "its part of the move") {
      try await $0.call(Calls.moveStore, call)
    }
  }

  package nonisolated var isPaused: Bool { services.lifecycle.isPausedForMove }

  /// Keeps this node's runners from starting jobs, or lets them start jobs again.
  package func setPaused(_ isPaused: Bool) async {
    guard isPaused != self.isPaused else { return }
    services.lifecycle.isPausedForMove = isPaused
    for runner in await local.runners.values { await runner.queue.adjust(runner) }
  }

  /// Reports the work that has to end before this node can stop without interrupting any.
  package func activity() async throws(SupervisorError) -> MoveReport {
    var report = MoveReport()
    let held = try await maintenance.holdings()
    report.running = held.running
    report.transfers = await held.inDoubt + ownership.status().jobsToTransfer
    return report
  }
}
