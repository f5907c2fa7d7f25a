/// The attempts of this node's own jobs that a restart in place has kept, until recovery gives them to their runners.
package final class AdoptedAttempts: @unchecked Sendable {
  // @unchecked: used on the loop's thread only.

  package private(set) var unclaimed: [JobID: (attempt: Attempt, number: Int?, slot: Slot?)] = [:]

  package init() {}

  package func add(_ attempt: Attempt, _ kept: KeptAttempt) {
    unclaimed[kept.job.id] = (attempt, kept.number, kept.slot)
  }

  /// Whether the record describes one of the attempts.
  func contains(_ record: JobRecord) -> Bool {
    record.status == .running && record.lease == nil && unclaimed[record.job.id]?.number == record.attempt
  }

  /// Gives an attempt to the runner that executed it or, if that is not hosted, to `own`.
  func resume(_ record: JobRecord, among hosted: [RunnerName: Runner], or own: Runner) async {
    guard let (attempt, _, slot) = unclaimed.removeValue(forKey: record.job.id) else { return }
    let runner = hosted[attempt.runner].flatMap { $0.queue === own.queue ? $0 : nil } ?? own
    await runner.resume(Backlog.Ticket(started: record), record, attempt, in: slot)
  }
}
