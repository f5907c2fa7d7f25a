import EventLoop
import JobModel
import JobStoreSupport
import Logging

/// Writes steps in group commits: they accumulate while the previous transaction is in flight.
///
/// If a step changed no row, a further query finds out why (`resolve`). If the connection ends during a transaction,
/// its steps are in doubt: they may or may not have committed. They are resent, and those already applied are
/// recognized by the random token that each step stores in its job's row.
final class Committer {
  /// Called after each commit with the `last_arrival` of its runners, before `onApplied`.
  var onArrivals: ([(runner: RunnerName, last: Int64)]) -> Void = { _ in }
  var onLogged: (LogMark) -> Void = { _ in }
  /// Called for each committed step, before its caller resumes.
  var onApplied: (PendingStep, JobRecord) -> Void = { _, _ in }

  private let context: StoreContext
  private let pool: ConnectionPool
  private let stalls: StallDetector
  private let health: WriteHealth
  /// Wakes the readers of the event log after a commit.
  private let logSignal: ChangeSignal
  private(set) var steps = StepQueue<PendingStep>()
  private(set) var statistics = WriteStatistics()
  private var stepCount: UInt64 = 0
  /// The task that runs `commitAll`; `nil` while idle.
  private var commits: Task<Void, Never>?
  /// Whether the node is shutting down and no longer waits for the database.
  private var isAborted = false
  /// Resumed when steps have left `steps`, or the writer's connection was lost.
  private let progress: Waiters

  init(_ context: StoreContext, pool: ConnectionPool, stalls: StallDetector, logSignal: ChangeSignal) {
    self.context = context
    self.pool = pool
    self.stalls = stalls
    self.logSignal = logSignal
    progress = Waiters(on: context.loop)
    health = WriteHealth(context, pool: pool)
    health.isResending = { [weak self] in (self?.steps.first?.resends ?? 0) > 0 }
  }

  /// Why the database keeps rejecting writes; `nil` if it does not.
  var failure: PostgresError? { health.failure }
  var isDiskFull: Bool { stalls.isDiskFull || failure?.isDiskFull == true }

  /// Returns when the step is on disk, or refused.
  /// - Parameters:
  ///   - isForOwner: whether the step enqueues a job for a runner that another node owns.
  ///   - accepted: called once the step is queued, before it is written.
  func submit(
    _ id: JobID, _ kind: PendingStep.Kind, isForOwner: Bool = false, ending: EndDetails? = nil,
    accepted: (@Sendable () -> Void)? = nil
  ) async -> Result<JobRecord, JobStoreError> {
    await withCheckedContinuation { continuation in
      stepCount += 1
      let step = PendingStep(
        id: id, kind: kind, number: stepCount, token: kind.makeToken(), caller: StepCaller(.single(continuation)),
        isForOwner: isForOwner, key: kind.takesKey && KeyClaim.current?.job == id ? KeyClaim.current : nil,
        ending: ending)
      add(step) { accepted?() }
    }
  }

  /// Like `submit`, for each step of a list.
  func submit(all list: [JobStep], accepted: (@Sendable (Int) -> Void)?) async -> [StepResult] {
    await withCheckedContinuation { continuation in
      let results = StepList(count: list.count, continuation)
      for (index, given) in list.enumerated() {
        let kind = PendingStep.Kind.transition(given.transition)
        stepCount += 1
        let step = PendingStep(
          id: given.id, kind: kind, number: stepCount, token: kind.makeToken(),
          caller: StepCaller(.listed(results, index: index)), who: given.who, ending: given.ending,
          expectedRunner: given.runner)
        add(step) { accepted?(index) }
      }
    }
  }

  private func add(_ step: PendingStep, accepted: () -> Void) {
    if let error = refusal(of: step) { return step.refuse(error) }
    stalls.expectAnswer()
    steps.add(step)
    accepted()
    commitSoon()
  }

  /// Returns when all writes are on disk, or none is.
  func submit(together writes: [JobWrite], isForOwners: Bool) async throws(JobStoreError) -> [JobRecord] {
    guard !writes.isEmpty else { return [] }
    var group: [PendingStep] = []
    _ = try await withCheckedContinuation { (last: CheckedContinuation<Result<JobRecord, JobStoreError>, Never>) in
      stepCount += 1
      group = writes.enumerated().map { index, write in
        let kind: PendingStep.Kind =
          if case .create(let record) = write { .create(record, nil) } else { .transition(.enqueue(at: .now)) }
        return PendingStep(
          id: write.job.id, kind: kind, number: stepCount, token: .random(in: .min ... .max),
          caller: StepCaller(index == writes.count - 1 ? .single(last) : nil), isForOwner: isForOwners,
          key: write.keyClaim,
          group: stepCount)
      }
      if let error = refusal(of: group[0]) { return group[group.count - 1].refuse(error) }
      stalls.expectAnswer()
      for step in group { steps.add(step) }
      commitSoon()
    }.get()
    return try group.map { (step) throws(JobStoreError) in try (step.caller.result ?? .failure(.contended)).get() }
  }

  /// Why a new step cannot be queued; `nil` if it can.
  private func refusal(of step: PendingStep) -> JobStoreError? {
    if pool.isClosed || isAborted { return .closed }
    if !pool.schema.isWritable { return pool.schemaMismatch }
    // Essential steps, such as a job's start or end, must not be lost and wait out an outage. Others fail at once.
    guard !step.isEssential else { return nil }
    return (pool.writer.outage ?? stalls.stall.map(PostgresError.unanswered)).map { .database($0) }
  }

  /// Waits until all earlier steps are committed or refused, so that they cannot land after a later write. Stops
  /// waiting if the writer loses its connection.
  /// - Returns: `false` if no step has left the queue for `time`, for example when the server keeps rejecting one.
  @discardableResult
  func flush(within time: Duration = .seconds(5)) async -> Bool {
    let count = stepCount
    while pool.writer.connection != nil, let oldest = steps.first?.number, oldest <= count {
      guard
        await progress.waitUnlessCancelled(
          while: { pool.writer.connection != nil && steps.first?.number == oldest }, atMost: time)
      else { return false }
    }
    return true
  }

  /// Runs statements in one transaction on the writer connection, in up to three attempts. Unlike a `Batch` of steps,
  /// the transaction has no fence, so the statements must check ownership themselves.
  /// - Parameter onDoubt: called for each attempt that may have committed although its results were lost.
  func write(_ statements: [Statement], onDoubt: () -> Void = {}) async throws(JobStoreError) -> [QueryResult] {
    do { return try await transact(statements, isShared: false, onDoubt: onDoubt) } catch { throw error.error }
  }

  /// Like `write`, for `SharedWrites`.
  /// - Parameter isShared: whether the statements have several callers, who repeat them apart after a rejection.
  func transact(_ statements: [Statement], isShared: Bool, onDoubt: () -> Void = {})
    async throws(BatchFailure) -> [QueryResult]
  {
    guard !pool.isClosed else { throw BatchFailure(error: .closed) }
    guard pool.schema.isWritable else { throw BatchFailure(error: pool.schemaMismatch) }
    if let stall = stalls.stall { throw BatchFailure(error: .database(.unanswered(stall))) }
    let deadline = ContinuousClock.now + ConnectionPool.timeout
    var outage = pool.writer.outage
    for attempt in 1...3 {
      guard let connection = await pool.ready([pool.writer], until: deadline)?.connection else { break }
      let time = ConnectionPool.timeLeft(until: deadline)
      switch await connection.run([.begin] + statements + [.commit], within: time) {
      case .success(let results):
        health.succeeded(.other)
        return Array(results.dropFirst().dropLast())
      case .failure(let error):
        statistics.failedCommits += 1
        if error.isInDoubt { onDoubt() }
        if error.isOutage { pool.replaceWriter(connection, because: error) }
        // After a timeout the caller has no time left for a retry, and a shortage does not end at once.
        let isBlocked = error.isLockTimeout || error.isUnanswered || error.isShortage
        if isShared, !isBlocked, !error.isOutage { throw BatchFailure(error: .database(error), scope: .request) }
        if isBlocked || attempt == 3 {
          if error.isDiskFull { stalls.noteFullDisk() }
          health.failed(.other, error)
          throw BatchFailure(error: .database(error), scope: error.isUnanswered || error.isLockTimeout ? .all : .batch)
        }
        outage = error
      }
    }
    throw BatchFailure(error: .database(outage), scope: .all)
  }

  func writerFailed(_ error: PostgresError) {
    failNonessential(error)
    progress.resumeAll()
  }

  /// Fails all nonessential steps after a timeout. The outcome of those already sent is unknown.
  func timeOut() {
    let reason = "the database has not responded for \(ConnectionPool.timeout)"
    for step in steps.inFlight + steps.waiting.filter(\.isInDoubt) where !step.isEssential {
      step.refuse(.unavailable("\(reason): the outcome is unknown; the call may be repeated with the same id"))
    }
    steps.refuse(.unavailable(reason), unless: \.isEssential)
    progress.resumeAll()
  }

  /// Fails all pending and future steps.
  func abort() {
    isAborted = true
    for step in steps.inFlight { step.refuse(.closed) }
    steps.refuse(.closed)
    progress.resumeAll()
  }

  /// Waits for the transaction in flight, if any. Call it after the pool has disconnected.
  func waitForCommits() async { await commits?.value }

  /// Fails the steps that are still queued.
  func close() { steps.refuse(.closed) }

  // MARK: Commits

  func commitSoon() {
    guard commits == nil, !steps.waiting.isEmpty, pool.writer.connection != nil else { return }
    commits = context.spawn { await self.commitAll() }
  }

  private func commitAll() async {
    while !steps.waiting.isEmpty {
      // One step often causes another, as a job's end causes the next start. They then share the commit.
      await context.loop.finishReadyWork()
      guard !steps.waiting.isEmpty, let connection = pool.writer.connection else { break }
      steps.begin(upTo: batchCount)
      let batch = Batch(steps.inFlight, by: pool.writerIdentity)
      let start = ContinuousClock.now
      // No timeout: the server may still be working on the transaction, and would keep its locks if we gave up on it.
      // `StallDetector` fails the callers that cannot wait.
      let answer = await connection.run(batch.statements, within: nil)
      statistics.noteCommit(start.duration(to: .now))
      switch answer {
      case .success(let results): await committed(batch, results, connection)
      case .failure(let error): await refused(batch, error, connection)
      }
      steps.end()
      progress.resumeAll()
      // The first resend is immediate. After that the pause doubles, from 20 to 640 ms.
      if let resends = steps.first?.resends, resends > 1 {
        try? await context.loop.sleep(for: .milliseconds(5 << min(resends, 7)))
      }
    }
    commits = nil
    progress.resumeAll()
  }

  /// The number of steps in the next transaction: at most one per job, within the size limits, and all with the same
  /// `isForOwner`. Steps keep their request order, so a job's start never precedes the end that freed its slot.
  /// A unique key occurs in one unit only, since its guard sees only earlier transactions. The first unit may have any
  /// size. A job's start may join the step that clears its dependencies, because either both apply or neither does.
  private var batchCount: Int {
    var keys: Set<ExclusiveName> = []
    var jobs: Set<JobID> = []
    var unblocked: Set<JobID> = []
    var (rest, bytes) = (steps.waiting[...], 0)
    while let first = rest.first, bytes < Self.maximumBatchBytes, first.isForOwner == steps.waiting[0].isForOwner {
      let unit = rest.firstUnit
      guard unit.startIndex == 0 || unit.endIndex <= Self.maximumBatchSteps else { break }
      var followsUnblocking = false
      switch first.kind {
      case .transition(.narrowDependencies): unblocked.insert(first.id)
      case .transition(.start): followsUnblocking = unblocked.remove(first.id) != nil
      default: break
      }
      let collides = unit.contains { step in
        jobs.contains(step.id) && !followsUnblocking || step.key.map { keys.contains($0.name) } == true
      }
      if collides { break }
      for step in unit {
        jobs.insert(step.id)
        if let key = step.key { keys.insert(key.name) }
        bytes += step.bytes
      }
      rest = rest.dropFirst(unit.count)
    }
    return rest.startIndex
  }

  private static var maximumBatchSteps: Int { 1000 }
  private static var maximumBatchBytes: Int { 16 << 20 }

  private func committed(_ batch: Batch, _ results: [QueryResult], _ connection: PostgresConnection) async {
    stalls.answered()
    statistics.commits += 1
    statistics.steps += batch.steps.count
    // Do this before resuming callers, so that jobs enqueued earlier by other nodes stay ahead of theirs.
    onArrivals(batch.arrivals(results))
    if let mark = batch.lastEvent(results) { onLogged(mark) }
    let changed = batch.changed(results)
    var unresolved: [PendingStep] = []
    for step in batch.steps {
      if let record = changed[step.id] { done(step, record) } else { unresolved.append(step) }
    }
    logSignal.signal()
    if !unresolved.isEmpty { await resolve(unresolved, on: connection) }
  }

  /// Finds out why steps changed nothing.
  private func resolve(_ steps: [PendingStep], on connection: PostgresConnection) async {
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
            """, parameters: [.int(context.session), .texts(steps.map(\.id.rawValue))]),
        Statement(
          name: "runners of creations", sql: "SELECT name, session = $2 FROM hero_runners WHERE name = ANY($1)",
          parameters: [.texts(creations), .int(context.session)]),
      ], within: nil)
    let results: [QueryResult]
    do throws(PostgresError) { results = try answer.get() } catch {
      // Tokens identify the steps that were already applied.
      return resend(steps.map(\.markedInDoubt), after: error)
    }
    var found: [JobID: (record: JobRecord, token: Int64)] = [:]
    // Whether this process may change the job: no other owns its runner, or runs it under a live lease.
    var ours: [JobID: Bool] = [:]
    for row in results[0].rows {
      found[row.name(0)] = (JobColumns.record(row), row.int(JobColumns.count)!)
      ours[row.name(0)] = row.bool(JobColumns.count + 1) ?? false
    }
    var ownsRunner: [RunnerName: Bool] = [:]
    for row in results[1].rows { ownsRunner[row.name(0)] = row.bool(1)! }
    var again: [PendingStep] = []
    for step in steps {
      // Enqueuing on behalf of an owner requires only that the runner has a row. If the job's state allows the step and
      // it still changed nothing, that row is missing, so the step is refused instead of retried.
      var isOurs = !step.isForOwner && ours[step.id] ?? true
      if case .create(let record, _) = step.kind {
        // `isMine` is `nil` if the runner has no row. Creating a job on an owner's behalf needs that row; otherwise no
        // other process may own the runner.
        let isMine = ownsRunner[record.job.runner]
        isOurs = step.isForOwner ? isMine != nil : isMine != false
      }
      switch StepResolution(step, found: found[step.id], isOurs: isOurs) {
      case .done(let record): done(step, record)
      case .refused(let error): step.refuse(error)
      case .again: again.append(step)
      }
    }
    resend(again, after: .hadNoEffect)
  }

  private func done(_ step: PendingStep, _ record: JobRecord) {
    health.succeeded(step.operation)
    onApplied(step, record)
    step.caller.resume(returning: .success(record))
  }

  // MARK: Refusals

  /// Handles a failed transaction: resends or fails its steps, depending on the error.
  private func refused(_ batch: Batch, _ error: PostgresError, _ connection: PostgresConnection) async {
    statistics.failedCommits += 1
    if error.isInDoubt { return resend(batch.steps.map(\.markedInDoubt), after: error) }
    if error.isLockTimeout { return blocked(batch.steps, error) }
    if error.isShortage { return await backOff(batch.steps, error) }
    if error.isConflict { return resend(batch.steps, after: error) }
    if error.isFenced || error.isOutage {
      // This connection is fenced or the server cannot write, so reconnect.
      pool.replaceWriter(connection, because: error)
      return resend(batch.steps, after: error)
    }
    // If a dummy job fails in the same way, the database is at fault and not the steps.
    let fault = await TrialWrite.run(on: connection, session: context.session)
    stalls.answered()
    // Retry the steps in parts, so that a rejected unit does not fail the others.
    var (parts, toResend) = (Array(Self.parts(of: batch.steps[...], after: error).reversed()), [PendingStep]())
    guard parts.count > 1 else {
      if let step = refused(unit: parts[0], error, fault: fault) { resend([step], after: error) }
      return
    }
    while let part = parts.popLast() {
      let (alone, later) = (Batch(Array(part), by: pool.writerIdentity), batch.steps[part.endIndex...])
      switch await connection.run(alone.statements, within: nil) {
      case .success(let results): await committed(alone, results, connection)
      case .failure(let error) where error.isLockTimeout: return blocked(toResend + part + later, error)
      case .failure(let error) where error.isShortage: return await backOff(toResend + part + later, error)
      // The part collided with another transaction (deadlock or serialization failure), so a retry may succeed.
      case .failure(let error) where error.isConflict: toResend += part
      case .failure(let error) where error.isInDoubt || error.isOutage || error.isFenced:
        // The connection is at fault, not the part. The remaining steps wait for the next connection.
        pool.replaceWriter(connection, because: error)
        toResend += part.map { error.isInDoubt ? $0.markedInDoubt : $0 }
        return resend(toResend + later, after: error)
      case .failure(let error):
        stalls.answered()
        if part.firstUnit.count < part.count {
          parts += Self.parts(of: part, after: error).reversed()
        } else if let step = refused(unit: part, error, fault: fault) {
          toResend.append(step)
        }
      }
    }
    resend(toResend, after: error)
  }

  /// Divides rejected steps into their units. A lost race usually concerns only one, which halving finds sooner.
  private static func parts(of steps: ArraySlice<PendingStep>, after error: PostgresError) -> [ArraySlice<PendingStep>]
  {
    var (units, rest) = ([ArraySlice<PendingStep>](), steps)
    while !rest.isEmpty {
      units.append(rest.firstUnit)
      rest = rest.dropFirst(units[units.count - 1].count)
    }
    guard error.isContended, units.count > 2 else { return units }
    let middle = units[units.count / 2].startIndex
    return [steps[..<middle], steps[middle...]]
  }

  /// Like `refused` for a step. A group has no essential step, so it fails as a whole.
  private func refused(unit: ArraySlice<PendingStep>, _ error: PostgresError, fault: PostgresError?) -> PendingStep? {
    defer { for step in unit.dropFirst() { step.refuse(Self.rejection(error)) } }
    return refused(unit[unit.startIndex], error, fault: fault)
  }

  /// Handles a step that the server rejected although it was the only one in its transaction.
  /// - Parameter fault: why a `TrialWrite` has just failed, if it has.
  /// - Returns: the step to resend, or `nil` if the caller has received an error.
  private func refused(_ step: PendingStep, _ error: PostgresError, fault: PostgresError?) -> PendingStep? {
    let isGeneral = fault?.state == error.state
    if isGeneral {
      health.failed(step.operation, error)
    } else if step.resends == 0, !error.isContended {
      context.logger.error("the database rejected a write", metadata: ["job": "\(step.id)", "reason": "\(error)"])
    }
    // The first rejection is always retried, since a general fault may have ended just before the trial.
    if step.isEssential, isGeneral || error.isTransient || !step.wasSingledOut {
      var step = step
      step.wasSingledOut = !isGeneral
      return step
    }
    // A job that has ended must not stay marked as running, so record it as failed, without the rejected output.
    // `.some` matches a step with output. Its replacement has none, so a step is replaced at most once.
    if case .transition(.finish(_, _, .some, let at)) = step.kind {
      let reason = JobResult.error("its result could not be stored: \(error)")
      var failure = step.replaced(by: .transition(.finish(.failed, reason, nil, at: at)))
      failure.ending = EndDetails(.error, usage: step.ending?.usage)
      return failure
    }
    step.refuse(Self.rejection(error))
    return nil
  }

  private static func rejection(_ error: PostgresError) -> JobStoreError {
    error.isContended ? .contended : .unavailable("the database rejected the write: \(error)")
  }

  /// The number of resends after which a failure counts as persistent.
  private static var persistentResends: Int { 6 }

  /// Puts failed steps back at the front of the queue. During an outage or a persistent failure, only essential and
  /// in-doubt steps stay queued.
  private func resend(_ failed: [PendingStep], after error: PostgresError) {
    var failed = failed
    for index in failed.indices { failed[index].resends += 1 }
    steps.putBack(failed)
    if let step = failed.first(where: { $0.resends >= Self.persistentResends }) {
      health.failed(step.operation, error)
      failNonessential(error)
    }
    if let outage = pool.writer.outage { failNonessential(outage) }
  }

  /// Handles a lock timeout or resource shortage, after which nothing was committed. Essential and in-doubt steps are
  /// retried; the others fail.
  private func blocked(_ steps: [PendingStep], _ error: PostgresError) {
    self.steps.putBack(steps)
    failNonessential(error)
    stalls.stalled(because: error.isShortage ? "\(error)" : "blocked by another session's lock: \(error)")
  }

  private func backOff(_ steps: [PendingStep], _ error: PostgresError) async {
    blocked(steps, error)
    if error.isDiskFull { stalls.noteFullDisk() }
    // The server reports a shortage immediately, so pause to avoid a busy loop.
    try? await context.loop.sleep(for: .milliseconds(500))
  }

  private func failNonessential(_ outage: PostgresError) {
    steps.refuse(.database(outage), unless: { $0.isEssential || $0.isInDoubt })
  }
}
