import JobModel

/// What a queue's previous owners still have. With per-node stores, each transfers its waiting jobs in order and reports
/// those that it still runs. Until a transfer completes, no job starts whose position is after the last one received.
struct AwaitedTransfers: Sendable {
  typealias Transfer = Backlog.Transfer

  /// For each transfer, the position up to which all jobs have arrived.
  private var arrivedUpTo: [Transfer: Int64] = [:]
  /// The jobs that each giver last reported as running.
  private var running: [Transfer: Set<JobID>] = [:]

  var isComplete: Bool { arrivedUpTo.isEmpty }

  /// The highest position that may start while jobs are being transferred here.
  var limit: Int64 { arrivedUpTo.values.min() ?? .max }

  /// Blocks all starts until the giver's first waiting jobs have arrived or the transfer ends.
  mutating func begin(_ transfer: Transfer) { if arrivedUpTo[transfer] == nil { arrivedUpTo[transfer] = .min } }

  /// Holds back the jobs from this position on, at which the giver's next waiting job will arrive. That can lower the
  /// limit that `advance` set, since a job that the giver has requeued may precede those already received.
  mutating func expect(_ position: Int64, of transfer: Transfer) {
    arrivedUpTo[transfer] = min(arrivedUpTo[transfer] ?? .max, position - 1)
  }

  /// Records that all of the giver's waiting jobs up to this position have arrived.
  mutating func advance(_ transfer: Transfer, to position: Int64) {
    if let known = arrivedUpTo[transfer] { arrivedUpTo[transfer] = max(known, position) }
  }

  /// Stops waiting for a transfer that is complete or abandoned.
  mutating func end(_ transfer: Transfer) { arrivedUpTo[transfer] = nil }

  /// Replaces the jobs that a giver runs, and returns those that it no longer does.
  mutating func setRunning(_ jobs: Set<JobID>, at transfer: Transfer) -> Set<JobID> {
    defer { running[transfer] = jobs.isEmpty ? nil : jobs }
    return (running[transfer] ?? []).subtracting(jobs)
  }

  mutating func remove(_ runner: RunnerName) {
    arrivedUpTo = arrivedUpTo.filter { $0.key.runner != runner }
    running = running.filter { $0.key.runner != runner }
  }
}
