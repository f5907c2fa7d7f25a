/// The reads and writes from which a run is made. `RunControl` sends them to the cluster; `RunHistoryTests` interleaves
/// and interrupts them. Only `submitTogether` is atomic for several jobs.
package protocol RunStores: Sendable {
  func hasOneStore(for jobs: [Job]) -> Bool
  func record(_ id: JobID) async throws(SupervisorError) -> JobRecord?
  /// Like `record`, for many jobs at once.
  func records(_ ids: [JobID]) async throws(SupervisorError) -> [JobRecord?]
  func snapshot(_ id: JobID, of scope: JobScope) async throws(SupervisorError) -> RunControl.Snapshot
  func check(_ jobs: [Job]) async -> [SupervisorError?]
  func submitTogether(_ jobs: [Job]) async -> [SupervisorError?]
  func create(closing job: Job) async throws(SupervisorError)
  func create(steps: [Job]) async -> [SupervisorError?]
  func queue(steps: [Job]) async -> [SupervisorError?]
  /// Deletes those that are still `created`.
  func rollBack(steps: [Job]) async
  func stop(steps: [JobRecord], of scope: JobScope) async throws(SupervisorError)
  func change(_ closing: Job, _ change: ClosingChange) async throws(SupervisorError)
}

extension RunStores {
  /// Queues the created jobs of a run, the closing job last.
  func start(_ run: RunControl.Snapshot, of scope: JobScope = .all) async throws(SupervisorError) {
    let created = run.steps.filter { $0.status == .created }
    // The run was stopped while they were being written.
    if run.closing.status.isFinal { return try await stop(steps: created, of: scope) }
    if run.closing.status == .created { try run.requireAll() }
    for case (let step, let error?) in zip(created, await queue(steps: created.map(\.job))) {
      guard case .duplicate = error else { throw error }
      // Another job has taken its unique key. Other steps are running by now, so the run fails.
      try await stop(steps: [step], of: scope)
    }
    try await unlessDone { () async throws(SupervisorError) in try await change(run.closing.job, .start) }
  }

  /// Starts a pending run if all its steps exist, and otherwise fails it once it is overdue.
  /// - Returns: the step for lack of which it fails.
  package func settle(_ run: RunControl.Snapshot, isOverdue: Bool) async throws(SupervisorError) -> JobID? {
    guard run.closing.status == .created, run.failures.isEmpty, run.missing.isEmpty || isOverdue else { return nil }
    if run.missing.isEmpty {
      try await start(run)
    } else {
      try await stop(steps: run.steps.filter { !$0.status.isFinal }, of: .all)
      // Once it is queued, it notices the missing steps.
      try await change(run.closing.job, .start)
    }
    return run.missing.first
  }

  /// Accepts that a job has moved on since the snapshot.
  func unlessDone(_ body: () async throws(SupervisorError) -> Void) async throws(SupervisorError) {
    do { try await body() } catch { guard case .store(.wrongState) = error else { throw error } }
  }
}
