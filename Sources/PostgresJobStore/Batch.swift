import JobModel
import JobStoreSupport

/// The identity of the writing process, which the fence checks.
struct WriterIdentity: Sendable {
  /// The random ID of this process in `hero_nodes`.
  let session: Int64
  let node: String
  /// Identifies the connection on which this process writes (`hero_nodes.writer`); increases with each reconnect.
  var number: Int64
  /// Whether jobs keep the times that callers give.
  let keepsTimes: Bool
}

/// One transaction for the steps of many jobs. `Committer.batchCount` decides which steps may share it.
///
/// It runs a fence (a check that aborts the transaction if this connection may no longer write), then one statement per
/// kind of step, which `StepStatements` builds. Each statement returns the rows that it changed. A step without a
/// returned row either failed its statement's WHERE clause or was applied by an earlier transaction whose response was
/// lost; `StepResolution` decides which.
///
/// The fence checks that this process's row in `hero_nodes` has the number of the current connection, so a delayed
/// request from an older connection cannot commit. It also rejects a process whose version is too old for the schema.
///
/// The statements of the steps check ownership. No other process may own the job's runner: runner rows are locked (FOR
/// SHARE), which serializes the transaction with a change of owner. A running job belongs to the process that runs it
/// for as long as that process has a lease.
struct Batch {
  let steps: [PendingStep]
  private let writer: WriterIdentity
  private let changes: StepStatements
  private let keyGuard: [Statement]
  /// The statements that follow the steps.
  private let closing: [Statement]

  init(_ steps: [PendingStep], by writer: WriterIdentity) {
    self.steps = steps
    self.writer = writer
    changes = StepStatements(steps, by: writer)
    keyGuard = BatchGuards.keysAreFree(for: steps).map { [$0] } ?? []
    closing = BatchGuards.allApplied(steps).map { [$0, .commit] } ?? [.commit]
  }

  /// The whole transaction.
  var statements: [Statement] { preamble + changes.all + closing }

  /// The statements that precede the steps.
  ///
  /// The sequence number is drawn after the runners' rows are locked. So when the owner and another node both enqueue
  /// jobs for a runner, the transaction that commits later has the higher positions.
  private var preamble: [Statement] {
    [Statement.begin, fence, locks] + (changes.assignsPositions ? [drawSequenceNumber] : [])
      + (changes.areForOwners ? [markArrival] : []) + keyGuard
  }

  /// Returns the `last_arrival` of each runner in the transaction: an upper bound for the positions of the jobs that
  /// nodes other than the owner have enqueued (`Arrivals`).
  func arrivals(_ results: [QueryResult]) -> [(runner: RunnerName, last: Int64)] {
    // `locks` is the third of the `preamble`.
    results[2].rows.map { ($0.name(0), $0.int(1)!) }
  }

  func lastEvent(_ results: [QueryResult]) -> LogMark? {
    changes.logsEvents ? results.dropLast(closing.count).last?.first.map(LogMark.init) : nil
  }

  /// Returns the new record of each job that the transaction changed, with placeholders for deleted jobs.
  func changed(_ results: [QueryResult]) -> [JobID: JobRecord] {
    var changed: [JobID: JobRecord] = [:]
    var created: [JobID: JobRecord] = [:]
    for (step, record, _, _) in changes.creations { created[step.id] = record }
    for result in results.dropFirst(preamble.count).dropLast(closing.count + (changes.logsEvents ? 1 : 0)) {
      for row in result.rows {
        let id = JobID(trusted: row.text(0)!)
        // Only transitions return whole records.
        if result.columns >= JobColumns.count {
          changed[id] = JobColumns.record(row)
        } else if let record = created[id] {
          changed[id] = JobColumns.created(record, row)
        } else {
          changed[id] = .deleted(id)
        }
      }
    }
    return changed
  }

  // MARK: Preamble

  /// Locks this process's row against a new writer connection and against deletion. The lock allows lease renewals,
  /// which must not block behind a transaction that waits for a lock or a standby.
  private var fence: Statement {
    .fence(
      name: "fence", "a newer connection of this node writes",
      unless: """
        SELECT 1 FROM hero_nodes WHERE session = $1 AND writer = $2
          AND (SELECT oldest_writer FROM hero_schema WHERE id = 1) <= $3 FOR KEY SHARE
        """, [.int(writer.session), .int(writer.number), .int(Int64(Schema.migrations.count))])
  }

  /// Locks the runners' rows in name order to avoid deadlocks. Enqueuing on behalf of an owner takes an exclusive lock,
  /// which blocks the owner's writes.
  private var locks: Statement {
    Statement(
      name: changes.areForOwners ? "locks for owners" : "locks",
      sql: """
        SELECT name, last_arrival FROM hero_runners WHERE \(Self.isAffectedRunner)
        ORDER BY name FOR \(changes.areForOwners ? "UPDATE" : "SHARE")
        """, parameters: affectedRunners)
  }

  /// Draws one sequence number per transaction; combined with a step's index, it gives a job's position. It is a
  /// separate statement because in a join the query plan would decide how often and in which order it is drawn.
  private var drawSequenceNumber: Statement { Statement(name: "number", sql: "SELECT nextval('hero_order')") }

  /// Sets `last_arrival` above every position that the owner has assigned, and below every later one.
  /// The offset is that of the last position in the transaction's block (`SQL.base`).
  private var markArrival: Statement {
    Statement(
      name: "arrival",
      sql: "UPDATE hero_runners SET last_arrival = \(SQL.base) + 1048575 WHERE \(Self.isAffectedRunner)",
      parameters: affectedRunners)
  }

  private static let isAffectedRunner = "(name = ANY($1) OR name IN (SELECT runner FROM hero_jobs WHERE id = ANY($2)))"
  private var affectedRunners: [Parameter] {
    let areKnown = steps.allSatisfy { $0.runner != nil }
    return [.names(Set(steps.compactMap(\.runner))), .names(areKnown ? [] : steps.filter { !$0.isCreation }.map(\.id))]
  }
}
