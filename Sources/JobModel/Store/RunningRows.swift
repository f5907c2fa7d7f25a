/// How often nodes have renewed a job's lease in a shared store, because they could not reach the job's owner.
///
/// The owner lets the lease expire only after it has replaced a count that it has known for a full period with
/// `revoked`. Both are writes to the job's row, so the store decides which came first.
package struct RecordedRenewals: Hashable, Sendable {
  package let count: Int64
  package init(count: Int64) { self.count = count }

  package static let zero = Self(count: 0)
  /// No further renewal can be recorded.
  package static let revoked = Self(count: -1)
}

/// A running job's row in a shared store.
package struct RunningRow: Hashable, Sendable {
  package let id: JobID
  package let runner: RunnerName
  /// The process that is responsible for the attempt, and its node.
  package let session: Int64
  package let node: NodeName?
  /// The token of the row's last transition.
  package let step: Int64
  package let lease: JobLease?
  package let renewals: RecordedRenewals

  package init(
    id: JobID, runner: RunnerName, session: Int64, node: NodeName?, step: Int64, lease: JobLease?,
    renewals: RecordedRenewals
  ) {
    (self.id, self.runner, self.session, self.node) = (id, runner, session, node)
    (self.step, self.lease, self.renewals) = (step, lease, renewals)
  }
}

/// Keeps running jobs from depending on a process that is silent, or that does not hold them.
package protocol RunningRowStore: Sendable {
  /// Lists the running jobs of this process, and those that have neither a live process nor a runner.
  func ownRunningRows() async throws(JobStoreError) -> [RunningRow]
  /// Returns `nil` unless the job is running.
  func runningRow(_ id: JobID) async throws(JobStoreError) -> RunningRow?
  /// Returns the jobs whose rows are unchanged, as of all that this process has written.
  func confirm(_ rows: [RunningRow]) async throws(JobStoreError) -> [JobRecord]
  /// Takes unchanged rows from their process, so that their runners' owners recover them like the jobs of a lost node.
  func disown(_ rows: [RunningRow]) async throws(JobStoreError)

  /// Renews a lease on behalf of a process that has not renewed its node lease for several seconds.
  /// - Returns: `false` if the lease is over or revoked, or that process is not silent or would ignore the renewal.
  func recordRenewal(of lease: WorkLease) async throws(JobStoreError) -> Bool
  /// Revokes a lease of this process, if `known` is still its count.
  /// - Returns: the row's count afterwards; `nil` if the job no longer runs under this lease and process.
  func revoke(_ lease: JobLease, of id: JobID, known: RecordedRenewals) async throws(JobStoreError) -> RecordedRenewals?
}
