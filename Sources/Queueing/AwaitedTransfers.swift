import JobModel

/// What a queue's previous owners still have. With per-node stores, each transfers its waiting jobs in the order in which
/// they would start, and reports those that it still runs. Until a transfer completes, no job starts that ranks after the
/// last one received.
struct AwaitedTransfers: Sendable {
  typealias Transfer = Backlog.Transfer
  typealias Rank = StartLimit.Rank

  /// For each transfer, the rank up to which all jobs have arrived; `nil` before the first have.
  private var arrivedUpTo: [Transfer: Rank?] = [:]
  /// The position after which a shared store is about to deliver jobs of unknown priorities.
  private var announced: [Transfer: Int64] = [:]
  /// The jobs that each giver last reported as running.
  private var running: [Transfer: Set<JobID>] = [:]

  var isComplete: Bool { arrivedUpTo.isEmpty && announced.isEmpty }

  var limit: StartLimit {
    if isComplete { return .none }
    if arrivedUpTo.values.contains(nil) { return StartLimit(position: .min) }
    return StartLimit(position: announced.values.min() ?? .max, rank: arrivedUpTo.values.compactMap(\.self).min())
  }

  /// Blocks all starts until the giver's first waiting jobs have arrived or the transfer ends.
  mutating func begin(_ transfer: Transfer) {
    if arrivedUpTo[transfer] == nil { arrivedUpTo.updateValue(nil, forKey: transfer) }
  }

  /// Holds back the jobs from the rank on at which the giver's next waiting job will arrive. That can lower the limit
  /// that `advance` set, since a job that the giver has requeued may precede those already received.
  mutating func expect(_ position: Int64, priority: Int = 0, of transfer: Transfer) {
    guard let known = arrivedUpTo[transfer] else { return }
    let rank = Rank(priority: priority, position: position - 1)
    arrivedUpTo[transfer] = min(known ?? rank, rank)
  }

  /// Holds back the jobs of all priorities behind a position, until `end`.
  mutating func expectJobs(after position: Int64, of transfer: Transfer) {
    announced[transfer] = min(announced[transfer] ?? .max, position)
  }

  /// Records that all of the giver's waiting jobs up to this rank have arrived.
  mutating func advance(_ transfer: Transfer, to position: Int64, priority: Int = 0) {
    guard let known = arrivedUpTo[transfer] else { return }
    let rank = Rank(priority: priority, position: position)
    arrivedUpTo[transfer] = max(known ?? rank, rank)
  }

  /// Stops waiting for a transfer that is complete or abandoned.
  mutating func end(_ transfer: Transfer) {
    arrivedUpTo.removeValue(forKey: transfer)
    announced[transfer] = nil
  }

  /// Replaces the jobs that a giver runs, and returns those that it no longer does.
  mutating func setRunning(_ jobs: Set<JobID>, at transfer: Transfer) -> Set<JobID> {
    defer { running[transfer] = jobs.isEmpty ? nil : jobs }
    return (running[transfer] ?? []).subtracting(jobs)
  }

  mutating func remove(_ runner: RunnerName) {
    arrivedUpTo = arrivedUpTo.filter { $0.key.runner != runner }
    announced = announced.filter { $0.key.runner != runner }
    running = running.filter { $0.key.runner != runner }
  }
}
