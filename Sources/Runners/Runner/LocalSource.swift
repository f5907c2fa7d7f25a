/// A job that its owner executes itself.
final class LocalSource: WorkSource {
  private let runner: Runner
  private let ticket: Backlog.Ticket

  init(_ ticket: Backlog.Ticket, of runner: Runner) {
    self.runner = runner
    self.ticket = ticket
  }

  func fetch() async -> Assignment? { await runner.assign(ticket) }
  func renew(within time: Duration) async -> RenewalState { .active }
  func finish(_ report: AttemptReport) async { await runner.finish(ticket.id, report) }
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
