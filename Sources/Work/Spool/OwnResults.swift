import Cluster
import EventLoop
import JobFiles
import Logging

/// Puts the attempts that a node executes for itself through the spool.
///
/// Such an attempt has no lease, so the spool knows it by a token whose number is the time of its start. Its runner holds
/// the job until the result is recorded, and the node's next run does so for what is left.
package struct OwnResults: NodeComponent, ResultOutbox, UnrecordedResults, LeaseRecipient {
  package let core: NodeCore
  let spool: ResultSpool
  let clusterFiles: ClusterFiles

  /// How long the results of the previous run may delay the start.
  private static var replayTime: Duration { .seconds(60) }

  package init(_ core: NodeCore, _ spool: ResultSpool, _ files: ClusterFiles) {
    (self.core, self.spool, clusterFiles) = (core, spool, files)
  }

  static func token(of record: JobRecord) -> WorkLease {
    let start = UInt64(truncatingIfNeeded: record.startedAt?.milliseconds ?? 0)
    return WorkLease(job: record.job.id, runner: record.job.runner, number: start)
  }

  package func finish(_ record: JobRecord, with report: AttemptReport, at runner: Runner) async {
    let (token, id) = (Self.token(of: record), record.job.id)
    @Sendable func deliver() async throws(SupervisorError) -> [LeasedJob] {
      try await self.record(report, of: id, at: runner)
      return []
    }
    while true {
      do throws(SupervisorError) {
        _ = try await spool.end(token, with: report, at: self, split: { Self.parts(of: $0) }, toHolder: deliver)
        break
      } catch {
        // The spool has the artifacts, but no room for the result.
        guard await !runner.isGivingUp, await runner.runningRecord(id) != nil,
          (try? await core.loop.sleep(for: .milliseconds(250))) != nil
        else { return core.logger.logDiscardedResult(of: id, report.end) }
      }
    }
    while await spool.isDelivering(token), await !runner.isGivingUp,
      (try? await core.loop.sleep(for: .milliseconds(50))) != nil
    {}
  }

  private static func parts(of report: AttemptReport) -> ReportParts {
    var parts = ReportParts(report)
    if report.isStreamed { parts.pieces.append(.seal) }
    return parts
  }

  private func record(_ report: AttemptReport, of id: JobID, at runner: Runner) async throws(SupervisorError) {
    if await !runner.finish(id, report), core.lifecycle.phase == .stopping { throw .stopping }
  }

  // MARK: After a restart

  package var jobs: [JobID] { get async { await spool.endedLeases.map(\.job) } }

  package func replay() async {
    _ = await spool.endedLeases.concurrentMap(atOnce: 64) { token in
      guard let record = try? await core.store.record(token.job), record.status == .running, record.lease == nil,
        Self.token(of: record) == token
      else { return }
      let name = record.job.runner
      let runner = local.unhostedRunner(
        RegisteredRunner(name: name, queue: local.configured[name]?.queue ?? QueueName(trusted: name.rawValue)))
      await runner.holding(record) { await spool.deliver(token, to: self, within: Self.replayTime) }
      await runner.queue.close()
    }
  }

  // MARK: As the spool's recipient

  private func holder(of token: WorkLease) async throws(SupervisorError) -> (runner: Runner, record: JobRecord) {
    guard let runner = await local.held.holder(of: token.job), let record = await runner.runningRecord(token.job),
      Self.token(of: record) == token
    else { throw core.lifecycle.phase == .stopping ? .stopping : .leaseOver(token.job) }
    return (runner, record)
  }

  func keep(_ piece: OutputPiece, of token: WorkLease) async throws(SupervisorError) -> Bool {
    let runner = try await holder(of: token).runner
    try await mappingStoreErrors(await runner.keep([piece], of: token.job))
    return true
  }

  func artifacts(of token: WorkLease) -> any UploadTarget { Uploads(results: self, token: token) }

  func end(_ token: WorkLease, with report: AttemptReport) async throws(SupervisorError) {
    try await record(report, of: token.job, at: holder(of: token).runner)
  }

  func renew(_ token: WorkLease) -> RenewalState { .active }

  func confirm(_ token: WorkLease) async throws(SupervisorError) { _ = try await holder(of: token) }

  private struct Uploads: UploadTarget {
    let results: OwnResults
    let token: WorkLease

    private func target() async throws -> any UploadTarget {
      results.clusterFiles.attempt(of: token.job, by: nil, number: try await results.holder(of: token).record.attempt)
    }

    func put(_ chunks: [[UInt8]]) async throws { try await target().put(chunks) }
    func commit(_ tree: FileTree) async throws -> FileCommit { try await target().commit(tree) }

    func commit(_ tree: FileTree, offering chunks: @escaping ChunkOffer) async throws -> FileCommit {
      try await target().commit(tree, offering: chunks)
    }
  }
}
