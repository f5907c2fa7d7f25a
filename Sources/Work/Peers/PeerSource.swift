import Cluster

/// A job that this node executes for another, which it reaches over a peer link.
struct PeerSource: WorkSource {
  let leased: LeasedJob
  /// The node that granted the lease.
  let owner: NodeName
  let worker: ClusterWorker
  let view: ClusterView
  let peers: Peers
  let holder: LeaseCalls
  let spool: ResultSpool
  var maxResultBytes: Int?
  let place: AttemptWindow.Place?
  private var lease: WorkLease { leased.lease }
  private var routing: any JobRouting { holder.routing }

  func fetch() async -> Assignment? {
    var assignment = Assignment(leased.record.job)
    (assignment.attempt, assignment.maxResultBytes) = (leased.record.attempt, maxResultBytes)
    return assignment
  }

  var lapseReason: String {
    "its node \(view.ownership.me.rawValue) could not renew the job's lease with its owner \(owner)"
  }

  func freeSlot() async { await worker.freeSlot(of: lease) }

  func renew(within time: Duration) async throws(WorkSourceError) -> RenewalState {
    do throws(SupervisorError) {
      return try await routing.renew(lease, grantedBy: owner, within: min(time / 2, ClusterSystem.defaultLimit))
    } catch {
      if case .transient(let reason) = WorkSourceError(error) { throw .transient(reason) }
      return .lost
    }
  }

  func keep(_ pieces: [OutputPiece]) async throws(WorkSourceError) {
    do throws(SupervisorError) { try await upload(pieces) } catch { throw WorkSourceError(error) }
  }

  /// Fails only if the holder refuses the report, or neither it nor the spool can take it now.
  func finish(_ full: AttemptReport) async throws(WorkSourceError) {
    let parts = ReportParts(full)
    @Sendable func deliver() async throws(SupervisorError) -> [LeasedJob] {
      try await send(parts)
      return []
    }
    do throws(SupervisorError) {
      _ = try await spool.end(lease, with: parts.report, at: holder, split: { _ in parts }, toHolder: deliver)
    } catch {
      throw WorkSourceError(error)
    }
  }

  private func upload(_ pieces: [OutputPiece]) async throws(SupervisorError) {
    for piece in pieces { _ = try await call { try await $0.call(Calls.keep, (piece, of: lease)) } }
  }

  private func send(_ parts: ReportParts) async throws(SupervisorError) {
    if let (order, slot) = await worker.vacateSlot(of: lease, from: owner, after: parts.report.obstacle) {
      let requestedAt = ContinuousClock.now
      let next = try? await peers.ask(owner, "job \(lease.job)") { node in
        for piece in parts.pieces { _ = try await node.call(Calls.keep, (piece, of: lease)) }
        return try await node.report(parts.report, of: lease, next: order)
      }
      await worker.begin(next, in: [slot], from: owner, requestedAt: requestedAt)
      if next != nil { return }
    }
    try await upload(parts.pieces)
    _ = try await call { try await $0.report(parts.report, of: lease) }
  }

  /// Calls the node that granted the lease or, failing that, the one that has the job now.
  private func call<Value: Sendable>(_ body: @Sendable (Peer) async throws -> Value) async throws(SupervisorError)
    -> Value
  {
    if view.isPresent(owner.member), !view.silentLeases.nodes.contains(owner),
      let value = try? await peers.ask(owner, "job \(lease.job)", body)
    {
      return value
    }
    return try await routing.askRecipient(of: lease, body)
  }
}

extension WorkSourceError {
  fileprivate init(_ error: SupervisorError) {
    switch error {
    case .leaseOver, .store(.notFound): self = .refused("\(error)")
    default: self = .transient("\(error)")
    }
  }
}
