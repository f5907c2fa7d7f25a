import Cluster
import EventLoop

// Calls about one job. `JobRouting` finds the node that carries them out.

extension RunnerRegistry {
  /// Stores a job without enqueuing it. Repeating the call with an identical job has no effect.
  public func create(_ job: Job) async throws(SupervisorError) {
    try context.lifecycle.requireOpen()
    if job.options?.after.isEmpty == false { try await refuseCycle(job) }
    do { try await routing.create(job) } catch { throw router.forClient(error) }
  }

  /// Creates and enqueues a job, then waits for its result.
  public nonisolated func run(_ job: Job) async throws(SupervisorError) -> JobResult {
    try context.lifecycle.requireOpen()
    if job.options?.after.isEmpty == false { try await refuseCycle(job) }
    do { return try await routing.run(job) } catch { throw router.forClient(error) }
  }

  /// Enqueues a created job. Has no effect if it is already queued or running.
  public func start(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) {
    try context.lifecycle.requireOpen()
    do throws(SupervisorError) { try await routing.start(id, of: scope) } catch {
      guard error == .closesRun else { throw router.forClient(error) }
      try await runControl.start(id, of: scope)
    }
  }

  /// Queues an ended job for another attempt.
  public func retry(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) {
    try context.lifecycle.requireOpen()
    do throws(SupervisorError) { try await routing.retry(id, of: scope) } catch {
      guard error == .closesRun else { throw router.forClient(error) }
      try await runControl.retry(id, of: scope)
    }
  }

  /// Like `start`, but also skips any remaining `runAt` delay or retry backoff.
  public func startNow(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) {
    try context.lifecycle.requireOpen()
    do throws(SupervisorError) { try await routing.askHolder(of: id) { try await $0.startNow(id, of: scope) } } catch {
      guard error == .closesRun else { throw error }
      try await runControl.start(id, of: scope)
    }
  }

  /// Ends an unfinished job as `failed`, and returns once that is on disk.
  public func stop(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) {
    // No timeout: stopping a job may take the whole kill grace period.
    do throws(SupervisorError) {
      try await routing.askHolder(of: id, within: nil) { try await $0.stop(id, of: scope) }
    } catch {
      guard error == .closesRun else { throw error }
      try await runControl.stop(id, of: scope)
    }
  }

  /// Deletes a job that is not running, even if its runner no longer exists.
  public func delete(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) {
    do throws(SupervisorError) { try await routing.askHolder(of: id) { try await $0.delete(id, of: scope) } } catch {
      guard error == .closesRun else { throw error }
      try await runControl.delete(id, of: scope)
    }
    await routing.forget(id)
  }

  /// Returns a job's status and timestamps, from whichever store holds it.
  public nonisolated func summary(_ id: JobID) async throws(SupervisorError) -> JobSummary {
    try await routing.summary(id)
  }

  /// A job with its history, its attempts, and why it waits.
  public func details(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) -> JobDetails {
    try await routing.details(id, of: scope)
  }

  /// Returns the watched jobs that depend on job `id`, sorted by id, from all nodes that respond in time.
  /// - Parameter limit: the maximum number of jobs to return.
  public func dependents(of id: JobID, limit: Int) async -> [JobDependent] {
    await searchDependents(of: id, limit: limit).found
  }

  /// Like `dependents`, and also returns the nodes that may have more.
  package func searchDependents(of id: JobID, limit: Int) async -> (found: [JobDependent], unreachable: [NodeName]) {
    let answers = await router.askMembers(within: .milliseconds(500)) { try await $0.dependents(id, limit) }
    // With a shared store, a node watches jobs only while it owns their runner.
    let unreachable = answers.unreachable.filter { node in
      !routing.storeHasAllJobs || view.ownership.claims.values.contains { $0.owner == node.member }
    }
    return (Array(answers.values.flatMap(\.self).sorted { $0.id < $1.id }.prefix(limit)), unreachable)
  }

  /// Waits for a job to end and returns its result.
  public func result(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) -> JobResult {
    do { return try await routing.result(id, of: scope) } catch { throw router.forClient(error) }
  }

  /// Waits at most `time` for a job's result.
  /// - Returns: `nil` on timeout.
  public func result(
    _ id: JobID, of scope: JobScope, within time: Duration
  ) async throws(SupervisorError) -> JobResult? {
    try await context.loop.withTimeout(time) {
      await Result.of { () async throws(SupervisorError) in try await self.result(id, of: scope) }
    }?.get()
  }

  /// Whether bytes were dropped from the standard output of a job's latest attempt.
  package func isTruncated(_ details: JobDetails) async throws(SupervisorError) -> Bool {
    guard details.record.attempt > 0 else { return false }
    let id = details.record.job.id
    do throws(SupervisorError) {
      let part = try await router.ask(routing.storeHasAllJobs ? node : details.node, "job \(id)") {
        try await $0.output(id, of: .all, OutputRequest(stdout: 0, limit: 1))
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
  public func output(
    _ id: JobID, of scope: JobScope = .all, _ request: OutputRequest
  ) async throws(SupervisorError) -> OutputPart {
    try await routing.askHolder(of: id, within: .milliseconds(request.waitMilliseconds) + ClusterSystem.defaultLimit) {
      try await $0.output(id, of: scope, request)
    }
  }
}
