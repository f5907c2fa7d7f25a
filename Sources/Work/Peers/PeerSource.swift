import Cluster

/// A job that this node executes for another, which it reaches over a peer link.
struct PeerSource: WorkSource {
  let leased: LeasedJob
  /// The node that granted the lease.
  let owner: NodeName
  let worker: ClusterWorker
  let view: ClusterView
  let peers: Peers
  let routing: any JobRouting
  var maxResultBytes: Int?
  private var lease: WorkLease { leased.lease }

  /// Up to this much output travels with the report, and is stored in the same commit.
  private static let inlineBytes = 65_536
  /// Half of the largest peer message.
  private static let resultBytes = 128 << 20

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
    for piece in pieces { _ = try await call { try await $0.call(Calls.keep, (piece, of: lease)) } }
  }

  func finish(_ full: AttemptReport) async throws(WorkSourceError) {
    let report = prepared(full)
    let pieces = report.output == nil ? full.unstored : []
    guard let (order, slot) = await worker.vacateSlot(of: lease, from: owner, after: report) else {
      try await keep(pieces)
      _ = try await call { try await $0.report(report, of: lease) }
      return
    }
    let requestedAt = ContinuousClock.now
    let next = try? await peers.ask(owner, "job \(lease.job)") { node in
      for piece in pieces { _ = try await node.call(Calls.keep, (piece, of: lease)) }
      return try await node.report(report, of: lease, next: order)
    }
    await worker.begin(next, in: [slot], from: owner, requestedAt: requestedAt)
    // The slot is free now, so this takes the other branch.
    if next == nil { try await finish(full) }
  }

  private func prepared(_ full: AttemptReport) -> AttemptReport {
    var report = full
    if let output = full.output, output.replacesPieces || output.stdout.count + output.stderr.count > Self.inlineBytes {
      (report.output, report.unstored) = (nil, [])
    }
    if case .finished(let outcome) = report.end, case .success(let text) = outcome.result,
      text.utf8.count > Self.resultBytes
    {
      let reason =
        "its result exceeds the \(Self.resultBytes) bytes that a peer can report; lower jobs.max_output_bytes"
      (report.end, report.summary) = (.aborted(reason), reason)
    }
    return report
  }

  /// Calls the node that granted the lease or, failing that, the one that has the job now.
  private func call<Value: Sendable>(_ body: @Sendable (Peer) async throws -> Value) async throws(WorkSourceError)
    -> Value
  {
    if view.isPresent(owner.member), !view.silentLeases.nodes.contains(owner),
      let value = try? await peers.ask(owner, "job \(lease.job)", body)
    {
      return value
    }
    do throws(SupervisorError) { return try await routing.askRecipient(of: lease, body) } catch {
      throw WorkSourceError(error)
    }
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
