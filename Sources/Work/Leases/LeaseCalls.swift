import Cluster
import JobFiles

/// Sends a worker's calls about a lease to the node that holds the job. All but `renew` throw `leaseOver` if the worker
/// no longer holds it.
package struct LeaseCalls: NodeComponent, LeaseRecipient {
  package let core: NodeCore
  let router: Router
  let routing: any JobRouting
  let files: ClusterFiles

  package init(core: NodeCore, router: Router, routing: any JobRouting, files: ClusterFiles) {
    (self.core, self.router, self.routing, self.files) = (core, router, routing, files)
  }

  func renew(_ lease: WorkLease) async throws(SupervisorError) -> RenewalState {
    do throws(SupervisorError) {
      return try await routing.renew(lease)
    } catch .store(.notFound) {
      return .lost
    }
  }

  func confirm(_ lease: WorkLease) async throws(SupervisorError) { _ = try await attempt(under: lease).running() }

  func artifacts(of lease: WorkLease) -> any UploadTarget { attempt(under: lease) }

  func keep(_ piece: OutputPiece, of lease: WorkLease) async throws(SupervisorError) -> Bool {
    try await askHolder(of: lease, isRepeatable: piece.number != OutputPiece.unnumbered) {
      try await $0.call(Calls.keep, (piece, of: lease))
    }
  }

  func end(_ lease: WorkLease, with report: AttemptReport) async throws(SupervisorError) {
    try await askHolder(of: lease) { holder in
      switch report.end {
      case .released: try await holder.call(Calls.giveBack, lease)
      case .expired: try await holder.call(Calls.reportLoss, lease)
      case .finished(let outcome)
      where report.usage == nil && report.output == nil && report.advice == nil && report.startFault == nil:
        try await holder.call(Calls.finish, (lease, outcome))
      default: _ = try await holder.report(report, of: lease)
      }
    }
  }

  private func attempt(under lease: WorkLease) -> RoutedAttemptFiles {
    RoutedAttemptFiles(files: files, job: lease.job, lease: lease, attempt: nil)
  }

  /// The lease of a job that no longer exists is over.
  private func askHolder<Value: Sendable>(
    of lease: WorkLease, isRepeatable: Bool = true, _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    do { return try await routing.askRecipient(of: lease, isRepeatable: isRepeatable, body) } catch .store(.notFound) {
      throw .leaseOver(lease.job)
    }
  }
}
