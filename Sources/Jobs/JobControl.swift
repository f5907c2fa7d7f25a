import Cluster
import EventLoop
import Gossip

/// Calls about one job or run. `JobRouting` finds the node that carries them out.
package actor JobControl: NodeActor {
  package nonisolated let core: NodeCore
  private nonisolated let router: Router
  private nonisolated let routing: any JobRouting
  private nonisolated let runControl: RunControl
  private nonisolated let submissions: JobSubmitter

  package init(
    _ core: NodeCore, _ router: Router, _ routing: any JobRouting, _ runControl: RunControl,
    _ submissions: JobSubmitter
  ) {
    self.core = core
    self.router = router
    self.routing = routing
    self.runControl = runControl
    self.submissions = submissions
  }

  /// Enqueues a created job. Has no effect if it is already queued or running.
  package func start(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) {
    try core.lifecycle.requireOpen()
    try await runControl.awaitTurn(forJob: id, of: scope, isRetry: false)
    let target = try await ChangeTarget { () async throws(SupervisorError) in
      do throws(SupervisorError) { try await routing.start(id, of: scope) } catch { throw router.forClient(error) }
    }
    if target == .run { try await runControl.start(id, of: scope) }
  }

  /// Queues an ended job for another attempt.
  /// - Parameter timeout: replaces the job's timeout, unless its own is longer.
  /// - Parameter isPlanned: whether `ChangePlanner` has just checked that it may be retried.
  package func retry(_ id: JobID, of scope: JobScope = .all, timeout: Double? = nil, isPlanned: Bool = false)
    async throws(SupervisorError)
  {
    try core.lifecycle.requireOpen()
    // If the lookup fails, the retry reports why.
    if !isPlanned, let record = try? await routing.details(id, of: scope).record {
      if let error = record.refusalOfRetry { throw error }
      if let error = try await runControl.refusalsDuringCleanUp(of: [record], scope)[id] { throw error }
    }
    try await runControl.awaitTurn(forJob: id, of: scope, isRetry: true)
    let target = try await ChangeTarget { () async throws(SupervisorError) in
      do throws(SupervisorError) { try await routing.retry(id, of: scope, timeout: timeout) } catch {
        throw router.forClient(error)
      }
    }
    if target == .run { try await runControl.retry(id, of: scope, timeout: timeout) }
  }

  /// Like `start`, but also skips any remaining `runAt` delay or retry backoff.
  package func startNow(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) {
    try core.lifecycle.requireOpen()
    try await runControl.awaitTurn(forJob: id, of: scope, isRetry: false)
    let target = try await ChangeTarget { () async throws(SupervisorError) in
      try await routing.askHolder(of: id) { try await $0.call(Calls.startNow, (id, of: scope)) }
    }
    if target == .run { try await runControl.start(id, of: scope) }
  }

  /// Ends an unfinished job as `failed`, and returns once that is on disk.
  /// - Parameter force: whether a run's `always` steps are stopped too.
  package func stop(_ id: JobID, of scope: JobScope = .all, force: Bool = false) async throws(SupervisorError) {
    let target = try await ChangeTarget { () async throws(SupervisorError) in
      do throws(SupervisorError) { try await runControl.stop(job: id, of: scope) } catch {
        if force { throw error }
        try await runControl.stop(unreachable: id, of: scope, after: error)
      }
    }
    if target == .run { try await runControl.stop(id, of: scope, force: force) }
  }

  /// Deletes a job that is not running, even if its runner no longer exists.
  package func delete(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) {
    let target = try await ChangeTarget { () async throws(SupervisorError) in
      try await routing.askHolder(of: id) { try await $0.call(Calls.delete, (id, of: scope)) }
    }
    if target == .run { try await runControl.delete(id, of: scope) }
    await routing.forget(id)
  }

  /// Returns a job's status and timestamps, from whichever store holds it.
  package nonisolated func summary(_ id: JobID) async throws(SupervisorError) -> JobSummary {
    try await routing.summary(id)
  }

  /// A job with its history, its attempts, and why it waits.
  package func details(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) -> JobDetails {
    try await routing.details(id, of: scope)
  }

  /// Waits for a job to end and returns its result.
  package func result(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) -> JobResult {
    try await router.outlastingRestarts { () async throws(SupervisorError) in try await routing.result(id, of: scope) }
  }

  /// Waits at most `time` for a job's result.
  /// - Returns: `nil` on timeout.
  package func result(
    _ id: JobID, of scope: JobScope, within time: Duration
  ) async throws(SupervisorError) -> JobResult? {
    try await core.loop.withTimeout(time) {
      await Result.of { () async throws(SupervisorError) in try await self.result(id, of: scope) }
    }?.get()
  }

  /// Whether bytes were dropped from the standard output of a job's latest attempt.
  package func isTruncated(_ details: JobDetails) async throws(SupervisorError) -> Bool {
    guard details.record.attempt > 0 else { return false }
    let id = details.record.job.id
    do throws(SupervisorError) {
      let part = try await router.ask(routing.reader(of: details.node), "job \(id)") {
        try await $0.call(Calls.output, (id, of: .all, OutputRequest(stdout: 0, limit: 1)))
      }
      return part.stdout.dropped > 0
    } catch .store(.notFound), .moving {
      // The job was deleted meanwhile, or awaits its next attempt on another node.
      return false
    } catch {
      if error.cause == .incompleteOutput { return false }
      throw error
    }
  }

  /// Whether a job's result is a `MessageText.resultNotice`, and not its standard output.
  package nonisolated func isNotice(_ result: JobResult?, of id: JobID) async -> Bool {
    guard case .success(let text)? = result, MessageText.isResultNotice(text) else { return false }
    // A job that has printed such a text itself has no more in its log.
    guard let rest = try? await output(id, OutputRequest(stdout: text.utf8.count, limit: 1)).stdout else { return true }
    return !rest.bytes.isEmpty || rest.dropped > 0
  }

  /// Reads a job's output. Long-polls if there is nothing new and the job may still write.
  package func output(
    _ id: JobID, of scope: JobScope = .all, _ request: OutputRequest
  ) async throws(SupervisorError) -> OutputPart {
    let limit = .milliseconds(request.waitMilliseconds) + ClusterSystem.defaultLimit
    return try await router.outlastingRestarts { () async throws(SupervisorError) in
      try await routing.askHolder(of: id, within: limit) { try await $0.call(Calls.output, (id, of: scope, request)) }
    }
  }

  /// Queues created jobs.
  /// - Returns: one entry per job: its error, or `nil` on success.
  package func start(_ ids: [JobID], of scope: JobScope) async -> [SupervisorError?] {
    await submissions.forEachJob(ids) { (id) async throws(SupervisorError) in try await self.start(id, of: scope) }
  }
}
