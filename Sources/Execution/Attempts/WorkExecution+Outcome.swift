import EventLoop
import JobModel

// For programs that fetch, renew and report by themselves.

extension WorkExecution {
  /// A callback that persists pieces of a job's output.
  public typealias KeepOutput = @Sendable ([OutputPiece]) async throws(JobStoreError) -> Void

  /// Runs a job, and returns after cleaning up its processes and workspace.
  /// - Parameters:
  ///   - end: when the guard process kills the job, unless `extend` moves that time. The caller normally kills a job
  ///     whose lease runs out before then; this deadline covers the case that this process stalls.
  ///   - keep: receives the job's output every second, and at the end any output that the result does not contain.
  /// - Returns: the outcome; `nil` if it is unknown because the guard process may have killed the job.
  /// - Throws: on a resource shortage, in which case the job has not run.
  public func run(
    _ job: Job, by lease: WorkLease, until end: ContinuousClock.Instant, keep: @escaping KeepOutput
  ) async throws(UVError) -> WorkOutcome? {
    let caller = Caller(job: job, keepOutput: keep, report: Promise(on: loop))
    await run(job, by: lease, until: end, from: caller)
    let report = await caller.report.value()
    if !report.unstored.isEmpty { try? await keep(report.unstored) }
    if case .shortage(let error, _)? = report.obstacle { throw error }
    switch report.end {
    case .finished(let outcome): return outcome
    case .aborted(let reason), .interrupted(let reason): return WorkOutcome(.error(reason))
    case .released: return report.summary.map { WorkOutcome(.error($0)) }
    case .fenced, .expired, .detached: return nil
    }
  }

  private struct Caller: WorkSource {
    let job: Job
    let keepOutput: KeepOutput
    let report: Promise<AttemptReport>

    func fetch() async -> Assignment? { Assignment(job) }
    func renew(within time: Duration) async -> RenewalState { .active }
    func finish(_ report: AttemptReport) async { self.report.resolve(report) }

    func keep(_ pieces: [OutputPiece]) async throws(WorkSourceError) {
      do throws(JobStoreError) { try await keepOutput(pieces) } catch { throw .transient("\(error)") }
    }
  }
}
