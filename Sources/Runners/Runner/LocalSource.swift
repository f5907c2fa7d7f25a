/// A job that its owner executes itself.
final class LocalSource: WorkSource {
  private let runner: Runner
  private let ticket: Backlog.Ticket
  let place: AttemptWindow.Place?

  init(_ ticket: Backlog.Ticket, of runner: Runner, at place: AttemptWindow.Place?) {
    self.place = place
    self.runner = runner
    self.ticket = ticket
  }

  func fetch() async -> Assignment? { await runner.assign(ticket) }
  func renew(within time: Duration) async -> RenewalState { .active }

  func finish(_ report: AttemptReport) async {
    guard case .finished = report.end, report.startFault == nil, let outbox = runner.execution.outbox,
      let record = await runner.runningRecord(ticket.id)
    else {
      await runner.finish(ticket.id, report)
      return
    }
    await outbox.finish(record, with: report, at: runner)
  }

  func noteRunning(_ pid: Int32) async { await runner.recordProcess(pid, of: ticket.id) }

  func expectedJob() async -> Job? {
    // A local store loads the record for the start anyway. Any other would need a further query.
    guard !runner.store.isRemote else { return nil }
    return try? await runner.store.record(ticket.id).job
  }

  func keep(_ pieces: [OutputPiece]) async throws(WorkSourceError) {
    do throws(JobStoreError) { try await runner.keep(pieces, of: ticket.id) } catch { throw .transient("\(error)") }
  }

  func noteLaunch(after time: Duration) {
    runner.measurements.launching.add(time)
    runner.processSignal.signal()
  }
}

/// Keeps the results of a node's own jobs on its disk while the store does not take them.
package protocol ResultOutbox: Sendable {
  /// Has the runner record the end of an attempt. Returns once it has, or the node stops.
  func finish(_ record: JobRecord, with report: AttemptReport, at runner: Runner) async
}
