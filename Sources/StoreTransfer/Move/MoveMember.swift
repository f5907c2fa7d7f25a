import EventLoop
import Glibc
import Logging
import NodeSettings
import PostgresJobStore
import SQLiteJobStore
import Supervisor
import Terminal

/// A running node's part in a move: it answers the coordinator's calls, and watches the ledger once it is bound.
actor MoveMember {
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let configuration: NodeConfiguration
  private let cluster: ClusterMove
  private let store: SQLiteJobStore?
  private let logger: Logger
  private let checkRestart: @Sendable () throws(CommandFailure) -> Void
  private let onCommit: @Sendable () async -> Void
  private var pause = MovePause(patience: MoveService.patience)
  /// What is on disk.
  private(set) var note: MoveNote?
  private var watcher: Task<Void, Never>?
  private let trial: ConnectionTrial
  /// Closes the trial's connections if the coordinator does not.
  private var trialEnd: Task<Void, Never>?
  /// The calls that change the pause or the note take turns.
  private var isBusy = false
  private let turnEnded: Waiters
  private var isStopping = false
  private let startedAt = ContinuousClock.now
  private var now: Duration { startedAt.duration(to: .now) }

  init(
    _ configuration: NodeConfiguration, _ cluster: ClusterMove, store: SQLiteJobStore?, on loop: EventLoop,
    logger: Logger, checkRestart: @escaping @Sendable () throws(CommandFailure) -> Void,
    onCommit: @escaping @Sendable () async -> Void
  ) {
    self.configuration = configuration
    self.cluster = cluster
    self.store = store
    self.loop = loop
    self.logger = logger
    self.checkRestart = checkRestart
    self.onCommit = onCommit
    turnEnded = Waiters(on: loop)
    trial = ConnectionTrial(on: loop)
  }

  func stop() async {
    isStopping = true
    await turnEnded.wait(while: { isBusy })
    watcher?.cancel()
    await watcher?.value
    await endTrial()
  }

  private func beginTurn() async throws(SupervisorError) {
    await turnEnded.wait(while: { isBusy })
    guard !isStopping else { throw .stopping }
    isBusy = true
  }

  private func endTurn() {
    isBusy = false
    turnEnded.resumeAll()
  }

  func hold(_ count: Int, connectionsTo url: String) async throws(SupervisorError) -> MoveTrial {
    try await beginTurn()
    defer { endTurn() }
    await endTrial()
    var result = MoveTrial()
    guard count > 0, let space = await store?.space() else { return result }
    result.bytes = space.bytes.map { $0 - space.reusableBytes }
    result.retainedBytes = configuration.retention.maximumBytes
    result.shortage = await trial.open(count, .init(url: url, node: configuration.nodeName, instance: ""))
    trialEnd = Task(executorPreference: loop) { [loop, trial] in
      try? await loop.sleep(for: .seconds(60))
      await trial.close()
    }
    return result
  }

  private func endTrial() async {
    trialEnd?.cancel()
    await trialEnd.take()?.value
  }

  func handle(_ call: MoveCall) async throws(SupervisorError) -> MoveReport {
    try await beginTurn()
    defer { endTurn() }
    await endTrial()
    guard case .sqlite(let path) = configuration.store, let store else { throw refusal("it already uses PostgreSQL") }
    if call.step != .release { try await cluster.requireOpen() }
    switch call.step {
    case .check: return try await check(call.url, store, at: path)
    case .pause:
      if !pause.holdsJobs { logger.notice("starting no jobs, to move the store to PostgreSQL") }
      pause.renew(at: now)
      await cluster.setPaused(true)
      if watcher == nil { watcher = Task(executorPreference: loop) { await self.watch() } }
      MoveCrashPoint.paused.pass()
      return try await cluster.activity()
    case .bind:
      guard pause.bind(to: call.attempt, at: now) else { return MoveReport() }
      let outcome = await Result.of { () async throws(SupervisorError) in try await bind(call, sqlite: path) }
      if note == nil { await release(call.attempt) }
      return try outcome.get()
    case .release:
      await release(call.attempt)
      return MoveReport()
    }
  }

  private func refusal(_ reason: String) -> SupervisorError {
    .nodeUnavailable(nil, "node \(configuration.nodeName) cannot move: \(reason)")
  }

  private func check(_ url: String, _ store: SQLiteJobStore, at path: String) async throws(SupervisorError)
    -> MoveReport
  {
    var report = try await cluster.activity()
    do {
      report.bytes = try await loop.blocking { [configuration, checkRestart] in
        try StoreSwitch(configuration: configuration, sqlite: path).check()
        try checkRestart()
        var status = stat()
        return stat(path, &status) == 0 ? Int(status.st_size) : 0
      }
    } catch {
      throw refusal((error as? CommandFailure).map { ([$0.message] + $0.hints).joined(separator: "; ") } ?? "\(error)")
    }
    do throws(JobStoreError) {
      report.database = try await MoveTable.using(url, as: configuration.nodeName, on: loop) {
        (table) async throws(JobStoreError) in try await table.inspect()
      }
      report.jobs = try await store.census(of: JobStatus.allCases)
      report.finishedJobs = try await store.countFinished()
    } catch {
      throw refusal(error.description)
    }
    report.retainedJobs = configuration.retention.maximumJobs
    MoveCrashPoint.checked.pass()
    return report
  }

  /// Writes the note, if the node is idle and the attempt covers exactly the members that it knows.
  private func bind(_ call: MoveCall, sqlite: String) async throws(SupervisorError) -> MoveReport {
    let ledger: MoveLedger?
    do throws(JobStoreError) {
      ledger = try await MoveTable.using(call.url, as: configuration.nodeName, on: loop) {
        (table) async throws(JobStoreError) in try await table.ledger(of: call.attempt)
      }
    } catch {
      throw refusal(error.description)
    }
    guard let ledger else { throw refusal("the connection string leads it to another database") }
    var report = try await cluster.activity()
    let members = await cluster.members
    guard ledger.decision == .open, report.isIdle, members.present == ledger.members.map(\.node) else { return report }
    let note = MoveNote(
      attempt: call.attempt, url: Secret(call.url), node: configuration.nodeName, sqlite: sqlite,
      runnersOfPeers: await cluster.runnersOfPeers, isDrained: await cluster.isDrained, leaseSeconds: call.leaseSeconds)
    do { try await loop.blocking { [configuration] in try note.write(in: configuration.dataDirectory) } } catch {
      throw refusal("\(error)")
    }
    self.note = note
    MoveCrashPoint.bound.pass()
    report.isBound = true
    return report
  }

  private func release(_ failed: Int) async {
    if note?.attempt == failed {
      note = nil
      // A note that stays only makes the next start read the ledger.
      do { try await loop.blocking { [configuration] in try MoveNote.remove(in: configuration.dataDirectory) } } catch {
        logger.warning("cannot delete the note of an aborted move", metadata: ["reason": "\(error)"])
      }
    }
    pause.release(failed)
    await resumeIfFree()
  }

  private func resumeIfFree() async {
    guard !pause.holdsJobs, cluster.isPaused else { return }
    await cluster.setPaused(false)
    logger.notice("starting jobs again; the store has not moved")
  }

  /// Runs for as long as jobs are held back.
  private func watch() async {
    var table: (attempt: Int, connection: MoveTable)?
    var hasWarned = false
    while pause.holdsJobs, (try? await loop.sleep(for: .milliseconds(100))) != nil {
      pause.expire(at: now)
      await resumeIfFree()
      if table?.attempt != note?.attempt { await table.take()?.connection.close() }
      guard let note else { continue }
      let connection = table?.connection ?? MoveTable(url: note.url.reveal(), node: note.node, on: loop)
      table = (note.attempt, connection)
      let isOverdue = pause.isOverdue(at: now)
      do throws(JobStoreError) {
        switch try await connection.ledger(of: note.attempt, changing: { if isOverdue { $0.abort() } })?.decision {
        case .open: continue
        case nil: throw .unavailable("the database has no row of this move")
        case .aborted: _ = try? await handle(MoveCall(.release, attempt: note.attempt))
        case .committed:
          await connection.close()
          MoveCrashPoint.stopping.pass()
          logger.notice("restarting to move the store to PostgreSQL")
          return await onCommit()
        }
      } catch {
        let message: Logger.Message = "cannot learn whether the store moves; no job starts until the database responds"
        if !hasWarned { logger.warning(message, metadata: ["reason": "\(error)"]) }
        hasWarned = true
      }
    }
    watcher = nil
    await table?.connection.close()
  }
}
