import EventLoop
import JobStoreSupport
import Logging
import Supervisor

// Group commit: steps accumulate while the previous transaction is in flight. Steps that changed no row are diagnosed
// afterwards, and steps whose response was lost are resent.

extension PostgresJobStore {
  func commitSoon() {
    guard commits == nil, !steps.waiting.isEmpty, writerLine.connection != nil else { return }
    commits = Task(executorPreference: loop) { await self.commitAll() }
  }

  private func commitAll() async {
    while !steps.waiting.isEmpty, let connection = writerLine.connection {
      steps.begin(upTo: batchCount)
      let batch = Batch(steps.inFlight, by: writer)
      let start = ContinuousClock.now
      // No timeout: never abandon a session while the server is still working on it.
      let answer = await connection.run(batch.statements, within: nil)
      statistics.writes.noteCommit(start.duration(to: .now))
      switch answer {
      case .success(let results):
        answered()
        await committed(batch, results, connection)
      case .failure(let error): await refused(batch, error, connection)
      }
      steps.end()
      progress.resumeAll()
    }
    commits = nil
  }

  /// The number of steps in the next transaction: at most one per job, within the size limits. Steps keep their request
  /// order, so a job's start never precedes the end that freed its slot.
  private var batchCount: Int {
    var jobs: Set<JobID> = []
    var bytes = 0
    return steps.waiting.prefix(Self.batchSteps).prefix { step in
      defer { bytes += step.bytes }
      return bytes < Self.batchBytes && step.isForOwner == steps.waiting[0].isForOwner && jobs.insert(step.id).inserted
    }.count
  }

  private static var batchSteps: Int { 1000 }
  private static var batchBytes: Int { 16 << 20 }

  private func committed(_ batch: Batch, _ results: [QueryResult], _ connection: PostgresConnection) async {
    statistics.writes.commits += 1
    statistics.writes.steps += batch.steps.count
    // Do this before resuming callers, so that jobs enqueued earlier by other nodes stay ahead of theirs.
    sawArrivals(batch.arrivals(results))
    let changed = batch.changed(results)
    var unsettled: [PendingStep] = []
    for step in batch.steps {
      if let record = changed[step.id] { done(step, record) } else { unsettled.append(step) }
    }
    logSignal.signal()
    if !unsettled.isEmpty { await settle(unsettled, on: connection) }
  }

  /// Finds out why steps changed nothing.
  private func settle(_ steps: [PendingStep], on connection: PostgresConnection) async {
    let creations = steps.compactMap { step in
      if case .create(let record, _) = step.kind { record.job.runner.rawValue } else { nil as String? }
    }
    let answer = await connection.run(
      [
        Statement(
          name: "settle",
          sql: """
            SELECT \(JobColumns.all), j.step, NOT EXISTS (
                SELECT 1 FROM hero_runners r WHERE r.name = j.runner AND r.session <> $1)
              AND (j.status <> 2 OR j.session = $1 OR NOT EXISTS (
                SELECT 1 FROM hero_nodes n WHERE n.session = j.session AND NOT n.is_over)) AS is_ours
            FROM hero_jobs AS j WHERE j.id = ANY($2)
            """, parameters: [.int(session), .texts(steps.map(\.id.rawValue))]),
        Statement(
          name: "runners of creations", sql: "SELECT name, session = $2 FROM hero_runners WHERE name = ANY($1)",
          parameters: [.texts(creations), .int(session)]),
      ], within: nil)
    guard case .success(let results) = answer else {
      // Resend on the next connection; tokens identify the steps that were already applied.
      return keep(steps.map(\.doubted))
    }
    var found: [JobID: (record: JobRecord, token: Int64)] = [:]
    var ours: [JobID: Bool] = [:]
    for row in results[0].rows {
      let record = JobColumns.record(row)
      found[record.job.id] = (record, row.int(JobColumns.count)!)
      ours[record.job.id] = row.bool(JobColumns.count + 1) ?? false
    }
    var runners: [RunnerName: Bool] = [:]
    for row in results[1].rows { runners[RunnerName(trusted: row.text(0)!)] = row.bool(1)! }
    var again: [PendingStep] = []
    for step in steps {
      // If enqueuing on behalf of an owner failed, the runner has no owner.
      var isOurs = !step.isForOwner && ours[step.id] ?? true
      if case .create(let record, _) = step.kind {
        let isMine = runners[record.job.runner]
        isOurs = options.createsForOwners || (step.isForOwner ? isMine != nil : isMine != false)
      }
      switch StepResolution(step, found: found[step.id], isOurs: isOurs) {
      case .done(let record): done(step, record)
      case .refused(let error): step.refuse(error)
      case .again: again.append(step)
      }
    }
    keep(again)
  }

  private func done(_ step: PendingStep, _ record: JobRecord) {
    readings.gave(record.position)
    switch step.kind {
    // Skip `isForOwner` steps: this process may have become the owner so recently that its node does not know yet.
    case .create where !step.isForOwner, .transition(.enqueue) where !step.isForOwner,
      .transition(.retry) where !step.isForOwner:
      if let position = record.position { jobArrivals.gave(position, of: record.job.runner) }
    case .transition(.requeue), .transition(.again), .transition(.putBack):
      readings.reopen(record.job.runner, at: record.position)
    default: break
    }
    happened(step, record)
    step.caller.resume(returning: .success(record))
  }

  /// Wakes local waiters and notifies other nodes of a committed step.
  private func happened(_ step: PendingStep, _ record: JobRecord) {
    if step.isForOwner {
      news.queued.insert(record.job.runner)
      tellSoon()
      Task(executorPreference: loop) { await self.lookForArrivals(of: [record.job.runner]) }
    }
    switch step.kind {
    case .create where record.status.isFinal: ends.tell(step.id, .success(record))
    case .create: break
    case .transition(.requeue), .transition(.again), .transition(.putBack):
      news.queued.insert(record.job.runner)
      observer?(.queued([record.job.runner]))
      tellSoon()
    case .transition(.finish):
      ends.tell(step.id, .success(record))
      news.ended.append(step.id)
      tellSoon()
    case .transition: break
    case .delete:
      ends.tell(step.id, .failure(.notFound(step.id)))
      news.ended.append(step.id)
      tellSoon()
    }
  }

  // MARK: Refusals

  private func refused(_ batch: Batch, _ error: PostgresError, _ connection: PostgresConnection) async {
    statistics.writes.failedCommits += 1
    if error.isDoubtful { return keep(batch.steps.map(\.doubted)) }
    if error.isLockedOut { return heldUp(batch.steps, error) }
    if error.isShortage { return await shortOfRoom(batch.steps, error) }
    if error.isConflict { return keep(batch.steps) }
    if error.isFenced || error.isOutage {
      // This connection is fenced or the server cannot write, so reconnect.
      leave(connection, because: error)
      return keep(batch.steps)
    }
    answered()
    // Retry the steps one by one, so that a rejected step does not fail the others.
    var kept: [PendingStep] = []
    guard batch.steps.count > 1 else {
      if let step = await refused(batch.steps[0], error) { keep([step]) }
      return
    }
    for (place, step) in batch.steps.enumerated() {
      let alone = Batch([step], by: writer)
      switch await connection.run(alone.statements, within: nil) {
      case .success(let results):
        answered()
        await committed(alone, results, connection)
      case .failure(let error) where error.isLockedOut:
        return heldUp(kept + batch.steps[place...], error)
      case .failure(let error) where error.isShortage:
        return await shortOfRoom(kept + batch.steps[place...], error)
      // It may succeed the next time.
      case .failure(let error) where error.isConflict: kept.append(step)
      case .failure(let error) where error.isDoubtful || error.isOutage || error.isFenced:
        // The connection is at fault, not the step. The remaining steps wait for the next connection.
        leave(connection, because: error)
        return keep(kept + [error.isDoubtful ? step.doubted : step] + batch.steps[(place + 1)...])
      case .failure(let error):
        answered()
        if let step = await refused(step, error) { kept.append(step) }
      }
    }
    keep(kept)
  }

  /// Handles a step that the server rejected on its own.
  /// - Returns: the step to resend, or `nil` if the caller has received an error.
  private func refused(_ step: PendingStep, _ error: PostgresError) async -> PendingStep? {
    logger.error("the database refused a step", metadata: ["job": "\(step.id)", "reason": "\(error)"])
    if step.isEssential, error.isPassing {
      try? await loop.sleep(for: .milliseconds(200))
      return step
    }
    // A job that has ended must not stay marked as running.
    if case .transition(.finish(_, _, .some, let at)) = step.kind {
      let reason = JobResult.error("its result could not be stored: \(error)")
      return step.replaced(by: .transition(.finish(.failed, reason, nil, at: at)))
    }
    step.refuse(.unavailable("the database refused it: \(error)"))
    return nil
  }

  /// Puts steps back at the front of the queue. During an outage, only essential and in-doubt steps stay queued.
  private func keep(_ steps: [PendingStep]) {
    self.steps.putBack(steps)
    if let outage = writerLine.outage { failOthers(outage) }
  }

  /// Handles a lock timeout or resource shortage, after which nothing was committed. Essential and in-doubt steps are
  /// retried; the others fail.
  private func heldUp(_ steps: [PendingStep], _ error: PostgresError) {
    self.steps.putBack(steps)
    failOthers(error)
    stalled(because: error.isShortage ? "\(error)" : "somebody else's lock is in the way: \(error)")
  }

  private func shortOfRoom(_ steps: [PendingStep], _ error: PostgresError) async {
    heldUp(steps, error)
    // The server reports a shortage immediately, so pause to avoid a busy loop.
    try? await loop.sleep(for: .milliseconds(500))
  }

  func failOthers(_ outage: PostgresError) {
    steps.refuse(Self.unavailable(outage), unless: { $0.isEssential || $0.isInDoubt })
  }
}
