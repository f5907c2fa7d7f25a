import JobModel
import JobStoreSupport

/// An accepted change to one job that is not committed yet, and the caller that waits for it.
struct PendingStep: QueuedStep {
  /// Indirect, because a step is copied several times.
  indirect enum Kind {
    case create(JobRecord, JobOutput?)
    case transition(JobTransition)
    case delete
    /// Deletes the job if its status is still `created`.
    case dropCreated
    /// Deletes the job and records that it moved to another node, if its status and attempt number still match.
    case move(MovedJob, JobStatus, attempt: Int)
    /// Inserts a job transferred from another node.
    case admit(IncomingJob)
  }
  let id: JobID
  let kind: Kind
  /// The queue position, if the step enqueues a job. It is reserved when the step is submitted, so jobs keep their
  /// request order even if this step must first wait for its job's record to be read from disk.
  let position: Int64?
  /// The API key that requested the step; empty for a node's own action.
  var who = JobEvent.caller
  var ending: EndDetails?
  let waiter: StepWaiter

  func refuse(_ error: JobStoreError) { waiter.resume(returning: .failure(error)) }

  /// Whether the step is retried until it is written: a job's end must not be lost.
  var isEssential: Bool { if case .transition(let transition) = kind { transition.isEssential } else { false } }

  /// Returns the record after this step, or `nil` if the step removes the job.
  func apply(to record: JobRecord?) throws(JobStoreError) -> JobRecord? {
    switch (kind, record) {
    case (.create(let new, _), nil): return new
    case (.admit(let incoming), nil): return incoming.record
    case (.create, .some), (.admit, .some): throw .conflict(id)
    case (_, nil): throw .notFound(id)
    case (.transition(let step), .some(let record)):
      var next = try step.apply(to: record)
      if let seconds = ending?.nextTimeout { next.fields.job = next.job.retried(timeoutSeconds: seconds) }
      return next
    case (.delete, .some(let record)):
      if record.status == .running { throw .wrongState(id, .running) }
      return nil
    case (.dropCreated, .some(let record)):
      guard record.status == .created else { throw .wrongState(id, record.status) }
      return nil
    case (.move(_, let status, let attempt), .some(let record)):
      guard record.status == status, record.attempt == attempt else { throw .wrongState(id, record.status) }
      return nil
    }
  }
}

/// Rows of other tables to write, and the caller that waits for them.
struct PendingRow {
  let changes: [Commit.RowChange]
  let continuation: CheckedContinuation<JobStoreError?, Never>
}

/// The combined effect of one job's steps in a transaction.
struct JobChange: Sendable {
  let id: JobID
  /// Whether the row exists before the transaction.
  let exists: Bool
  /// The record to write; `nil` deletes the row.
  var record: JobRecord?
  var output: JobOutput?
  /// Whether the job was deleted and recreated, so that the existing row must be replaced.
  var replaces = false
  /// The job's definition, which its rows in the event log need. Unlike `record`, a deletion does not clear it.
  var job: Job?
  /// The events that the steps produced.
  var events: [JobEvent] = []
  /// How many of `events` precede the job's recreation, and so stay out of the new row's history.
  var eventCountBeforeRecreation = 0
  /// The history that a transferred job brings from another node.
  var transferredHistory = ""
  /// Whether the job comes from another node, and so may bring a lease.
  var isTransferred = false
  /// Whether a finished job is retried, so that its last attempt's output must move to the table `pieces`.
  var movesOutput = false
  /// Whether a retry or an item may have changed the timeout and the options.
  var changesOptions = false

  /// Records a step's events. Call it after applying the step to `record`.
  fileprivate mutating func addEvents(of step: PendingStep, at node: NodeName) {
    switch step.kind {
    case .create(let new, _):
      (eventCountBeforeRecreation, transferredHistory) = (events.count, "")
      let creation = JobEvent.creation(of: new, at: node, by: step.who)
      if events.isEmpty { events = creation } else { events += creation }
    case .admit(let incoming):
      (eventCountBeforeRecreation, transferredHistory) = (events.count, incoming.history)
      isTransferred = true
      events.append(
        JobEvent(.moved, at: .now, node: node, attempt: incoming.record.attempt, reason: "from \(incoming.giver)"))
    case .transition(let transition):
      if case .retry = transition { (movesOutput, changesOptions) = (true, true) }
      if case .narrowDependencies(_, .some, _) = transition { changesOptions = true }
      if var event = JobEvent(transition, attempt: record?.attempt ?? 0, at: node, by: step.who) {
        event.add(step.ending)
        events.append(event)
      }
    case .delete, .dropCreated: events.append(JobEvent(.deleted, at: .now, node: node, who: step.who))
    // The receiving node logs the move.
    case .move: break
    }
    if let record { job = record.job }
  }
}

/// Everything that one transaction writes: many steps of many jobs, with at most one row write per job.
struct Commit: Sendable {
  /// The `StoreClock` time recorded for jobs that end in this transaction.
  let time: Int64
  var changes: [JobChange] = []
  var rows: [RowChange] = []
  /// The final records of the jobs that are retried. If a job ends in this same transaction, `changes` hides that end.
  var retriedEnds: [JobID: JobRecord] = [:]
  /// Whether the transaction appends to the node's event log.
  var hasEvents: Bool { changes.contains { !$0.events.isEmpty } }

  init(at time: Int64) { self.time = time }

  /// Coalesces the steps of each job into one change.
  init(_ steps: [PendingStep], of jobs: UnwrittenJobs, _ rows: [PendingRow], at time: Int64, node: NodeName) {
    self.time = time
    var indices: [JobID: Int] = [:]
    // The attempts whose end replaces their pieces. Rows are written after jobs, so a pending piece would outlast that.
    var replaced: [JobID: Int] = [:]
    indices.reserveCapacity(steps.count)
    changes.reserveCapacity(steps.count)
    for step in steps {
      let index = indices[step.id] ?? changes.count
      if index == changes.count {
        indices[step.id] = index
        let onDisk = jobs.onDisk(step.id)!
        changes.append(JobChange(id: step.id, exists: onDisk != nil, record: onDisk, job: onDisk?.job))
      }
      if case .transition(.retry) = step.kind { retriedEnds[step.id] = changes[index].record }
      do throws(JobStoreError) {
        changes[index].record = try step.apply(to: changes[index].record)
      } catch {
        preconditionFailure("a pending step is not legal any more: \(error)")
      }
      switch step.kind {
      case .create(_, let output):
        changes[index].output = output
        changes[index].replaces = changes[index].exists
        changes[index].record?.position = step.position
      case .transition(.enqueue): changes[index].record?.position = step.position
      case .transition(.retry):
        changes[index].record?.position = step.position
        // The previous attempt ended in this same transaction, so store its output directly as a piece.
        if let output = changes[index].output, let attempt = changes[index].record?.attempt {
          self.rows.append(.dropPieces(of: step.id, attempt: attempt))
          self.rows.append(.piece(OutputPiece(number: 0, output: output), of: step.id, attempt: attempt))
          changes[index].output = nil
        }
      case .transition(.putBack):
        // The next start has the same attempt number, and must not inherit this one's output.
        if let attempt = changes[index].record?.attempt {
          self.rows.append(.dropPieces(of: step.id, attempt: attempt + 1))
        }
      case .move(let moved, _, _): self.rows.append(.moved(moved))
      case .admit(let incoming):
        changes[index].replaces = changes[index].exists
        self.rows += [.copyIncomingPieces(of: incoming.transfer, to: step.id), .drop(incoming.transfer)]
      case .transition(.finish(_, _, let output?, _)):
        changes[index].output = output
        if output.replacesPieces { replaced[step.id] = changes[index].record?.attempt }
      default: break
      }
      changes[index].addEvents(of: step, at: node)
    }
    self.rows += rows.flatMap(\.changes).filter {
      if case .piece(_, let id, let attempt) = $0 { replaced[id] != attempt } else { true }
    }
  }

  /// A change of a table other than that of the jobs.
  enum RowChange: Sendable {
    case rates(RateChange)
    case save(RegisteredRunner)
    case forget(RunnerName)
    /// Deletes the runner only if another node owns it.
    case forgetReleased(RunnerName)
    /// Stores a transferred job until this node admits it.
    case keep(IncomingJob)
    /// Deletes what `keep` stored.
    case drop(TransferID)
    /// Remembers that this node gave a job to another, until `forgetMoved`.
    case moved(MovedJob)
    case forgetMoved(TransferID)
    /// Stores a part of an attempt's output.
    case piece(OutputPiece, of: JobID, attempt: Int)
    /// Stores output that a placeholder stands for.
    case page(OutputPage, of: JobID)
    /// Stores output of a transfer.
    case stage([AttemptPiece], TransferID)
    /// Deletes the parts of an attempt's output.
    case dropPieces(of: JobID, attempt: Int)
    /// Gives an admitted job the output that came with its transfer.
    case copyIncomingPieces(of: TransferID, to: JobID)
  }

  /// Writes all changes in one transaction.
  /// - Returns: the jobs that were not created because they already exist.
  func write(to database: Database) throws -> Set<JobID> { try database.transaction { try apply(to: database) } }

  /// Like `write`, but inside the caller's transaction.
  func apply(to database: Database) throws -> Set<JobID> {
    var existing: Set<JobID> = []
    if !changes.isEmpty {
      let statements = try FrequentStatements(database)
      for change in changes where try !write(change, to: database, statements) { existing.insert(change.id) }
    }
    for row in rows { try write(row, to: database) }
    return existing
  }

  /// The statements that nearly every job needs. Looked up once per transaction, because their cache keys are long.
  private struct FrequentStatements {
    let insert: Statement
    let update: Statement
    let insertEvents: Statement

    init(_ database: Database) throws {
      insert = try database.statement(JobRow.insert)
      update = try database.statement(JobRow.update)
      insertEvents = try database.statement(JobRow.insertEvents)
    }
  }

  /// - Returns: `false` if a job to be created already exists.
  private func write(_ change: JobChange, to database: Database, _ statements: FrequentStatements) throws -> Bool {
    let id: [BoundValue] = [.text(change.id.rawValue)]
    if change.exists && (change.record == nil || change.replaces) {
      try PieceRows.delete(ofJobWhere: "id = ?", id, in: database)
      try database.run("DELETE FROM jobs WHERE id = ?", id)
    }
    let lines = change.events.text()
    if let record = change.record {
      if change.movesOutput { for sql in JobRow.moveOutput { try database.run(sql, id) } }
      let newRowLines =
        change.eventCountBeforeRecreation == 0
        ? lines : change.events.dropFirst(change.eventCountBeforeRecreation).text()
      let history = change.transferredHistory + newRowLines
      if change.exists && !change.replaces {
        try statements.update.run(JobRow.updateValues(record, history: history, at: time))
        if change.changesOptions {
          let values: [BoundValue] = [.real(record.job.timeoutSeconds), .text(record.job.options?.text)]
          try database.run("UPDATE jobs SET timeout = ?, options = ? WHERE id = ?", values + id)
        }
      } else {
        try statements.insert.run(JobRow.insertValues(record, history: history, at: time))
        if database.changedRows == 0 { return false }
        if change.isTransferred, let lease = record.lease {
          try database.run("UPDATE jobs SET lease = ? WHERE id = ?", [.text(lease.text), .text(change.id.rawValue)])
        }
      }
      if record.isUnused { try database.run(FinishedJobs.markUnused) }
      if let output = change.output {
        if let values = JobRow.outputValues(record, output) { try database.run(JobRow.insertOutput, values) }
        if output.replacesPieces { try database.run(JobRow.deletePieces, id) }
      }
    }
    if let last = change.events.last, let job = change.job {
      let logged = change.events.contains { $0.usage?.times != nil } ? change.events.map(\.withoutTimes).text() : lines
      try statements.insertEvents.run(JobRow.eventValues(logged, at: last.at, of: job))
    }
    return true
  }

  private func write(_ change: RowChange, to database: Database) throws {
    switch change {
    case .rates(let change): try change.write(to: database)
    case .save(let runner):
      try database.run(
        """
        INSERT INTO runners (name, queue, is_stopped, epoch, new_owner) VALUES (?, ?, ?, ?, ?)
        ON CONFLICT (name) DO UPDATE SET queue = excluded.queue, is_stopped = excluded.is_stopped,
          epoch = excluded.epoch, new_owner = excluded.new_owner
        """,
        [
          .text(runner.name.rawValue), .text(runner.queue.rawValue), .integer(runner.isStopped ? 1 : 0),
          .integer(Int64(clamping: runner.epoch)), .text(runner.newOwner?.rawValue),
        ])
    case .forget(let name): try database.run("DELETE FROM runners WHERE name = ?", [.text(name.rawValue)])
    case .forgetReleased(let name):
      try database.run("DELETE FROM runners WHERE name = ? AND new_owner IS NOT NULL", [.text(name.rawValue)])
    case .keep(let job):
      try database.run(JobRow.insertIncoming, JobRow.incomingValues(job))
      try write(.stage(job.pieces, job.transfer), to: database)
    case .page(let page, let id):
      guard try PieceRows(of: id).incompleteAttempts(in: database) > 0 else { break }
      for piece in page.pieces { try write(.piece(piece.piece, of: id, attempt: piece.attempt), to: database) }
      if page.completes { try write(.dropPieces(of: id, attempt: 0), to: database) }
    case .stage(let pieces, let transfer):
      for piece in pieces {
        let values = JobRow.pieceValues(piece.piece, of: transfer.rawValue, attempt: piece.attempt)
        try database.run(JobRow.insertIncomingPiece, values)
      }
    case .drop(let id):
      try database.run("DELETE FROM incoming WHERE transfer = ?", [.text(id.rawValue)])
      try database.run("DELETE FROM incoming_pieces WHERE transfer = ?", [.text(id.rawValue)])
    case .moved(let job):
      try database.run(
        "INSERT INTO moved (transfer, id, runner, receiver) VALUES (?, ?, ?, ?)",
        [job.transfer.rawValue, job.job.rawValue, job.runner.rawValue, job.receiver.rawValue].map { .text($0) })
    case .forgetMoved(let id): try database.run("DELETE FROM moved WHERE transfer = ?", [.text(id.rawValue)])
    case .piece(let piece, let id, let attempt):
      try database.run(JobRow.insertPiece, JobRow.pieceValues(piece, of: id.rawValue, attempt: attempt))
    case .dropPieces(let id, let attempt):
      try database.run(
        "DELETE FROM pieces WHERE job = (SELECT seq FROM jobs WHERE id = ?) AND attempt = ?",
        [.text(id.rawValue), .integer(Int64(attempt))])
    case .copyIncomingPieces(let transfer, let job):
      try database.run(JobRow.copyIncomingPieces, [.text(job.rawValue), .text(transfer.rawValue)])
    }
  }
}
