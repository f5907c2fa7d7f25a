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
  /// Returns the rows of those jobs that are running, as of all that this process has written.
  func confirmedRows(of ids: [JobID]) async throws(JobStoreError) -> [RunningRow]
  /// Takes unchanged rows from their process, so that their runners' owners recover them like the jobs of a lost node.
  func disown(_ rows: [RunningRow]) async throws(JobStoreError)

  /// Renews a lease on behalf of a process that cannot be reached.
  /// - Returns: `false` if the lease is over or revoked, or that process would ignore the renewal.
  func recordRenewal(of lease: WorkLease) async throws(JobStoreError) -> Bool
  /// Revokes a lease of this process, if `known` is still its count.
  /// - Returns: the row's count afterwards; `nil` if the job no longer runs under this lease and process.
  func revoke(_ lease: JobLease, of id: JobID, known: RecordedRenewals) async throws(JobStoreError) -> RecordedRenewals?

  /// Takes the runners from a process, unless it has renewed its lease since that was read. The lease stays in force.
  /// - Returns: how many runners it has lost.
  func releaseRunners(of lease: PeerLease) async throws(JobStoreError) -> Int
  /// Takes over a job of one of this process's runners from one of the `silent` sessions.
  ///
  /// The attempt must have ended, because a silent process may still renew the lease from memory.
  /// - Returns: `nil` if the job does not run under this lease and such a session.
  func adopt(ended lease: WorkLease, from silent: [Int64]) async throws(JobStoreError) -> JobRecord?
  /// Stores output of a job that runs under this lease and one of the `silent` sessions.
  /// - Returns: `false` if it does not, or the attempt's output would exceed `limit` bytes.
  func keep(_ piece: OutputPiece, of lease: WorkLease, for silent: [Int64], limit: Int) async throws(JobStoreError)
    -> Bool
}
