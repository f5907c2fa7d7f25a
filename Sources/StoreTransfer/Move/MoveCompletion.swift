import EventLoop
import Glibc
import Logging
import NodeSettings
import PostgresJobStore
import Supervisor
import Terminal

/// Takes a starting node through the rest of the move that it has noted. It retries every failure.
package final class MoveCompletion {
  private let note: MoveNote
  private let configuration: NodeConfiguration
  private let table: MoveTable
  private let loop: EventLoop
  private let logger: Logger
  private var reportedAt = ContinuousClock.now
  private var lastLogged: (text: String, at: ContinuousClock.Instant)?

  private static let pollInterval = Duration.milliseconds(100)
  private static let retryInterval = Duration.seconds(1)

  /// Blocks until the note is gone and the node's files name the store that it must use.
  package static func run(_ note: MoveNote, _ configuration: NodeConfiguration, logger: Logger) throws {
    MoveCrashPoint.restarted.pass()
    let lock: FileLock
    do throws(FileLock.Failure) { lock = try FileLock(path: "\(note.sqlite).lock") } catch {
      switch error {
      case .inUse(let holder): throw CommandFailure.failed("the store \(note.sqlite) is in use by a node (\(holder))")
      case .cannotOpen(let reason): throw CommandFailure.failed("cannot open \(reason)")
      }
    }
    defer { lock.release() }
    // There is nothing to reload, and a service manager's reload must not end the process.
    signal(SIGHUP, SIG_IGN)
    let loop = try EventLoop()
    _ = loop.runToCompletion { await MoveCompletion(note, configuration, on: loop, logger: logger).run() }
  }

  private init(_ note: MoveNote, _ configuration: NodeConfiguration, on loop: EventLoop, logger: Logger) {
    (self.note, self.configuration, self.loop, self.logger) = (note, configuration, loop, logger)
    table = MoveTable(url: note.url.reveal(), node: note.node, on: loop)
  }

  private func run() async {
    while true {
      do {
        if try await advance() { break }
      } catch {
        let reason = (error as? CommandFailure)?.message ?? "\(error)"
        log(.error, "cannot continue the move to PostgreSQL, trying again", "reason", reason)
        _ = try? await ledger { $0.report(of: note.node) { $0.problem = reason } }
        try? await loop.sleep(for: Self.retryInterval)
      }
    }
    await table.close()
  }

  /// Takes one step.
  /// - Returns: whether it was the last.
  private func advance() async throws -> Bool {
    let current = try await ledger()
    let node = note.node
    switch current.step(of: node) {
    case .decide: _ = try await ledger { $0.abort() }
    case .resume:
      try MoveNote.remove(in: configuration.dataDirectory)
      logger.notice("the move to PostgreSQL was aborted; this node continues with SQLite")
      return true
    case .copyFinishedJobs:
      logger.notice("copying the store to PostgreSQL", metadata: ["store": "\(note.sqlite)"])
      try await copy { copy in
        try await copy.copyFinishedJobs(current)
        try await self.save(copy.progress) { $0.copiedFinishedJobs(of: node, moved: copy.moved) }
      }
      MoveCrashPoint.finishedJobs.pass()
    case .copyUnfinishedJobs:
      try await copy { copy in
        try await copy.copyUnfinishedJobs(current, configuredQueues: self.configuration.runners.map(\.queue))
        try await self.save(copy.progress) { $0.copiedUnfinishedJobs(of: node) }
      }
      MoveCrashPoint.everything.pass()
    case .wait(let nodes):
      log(
        .notice, "the move to PostgreSQL waits for other nodes", "nodes", nodes.map(\.rawValue).joined(separator: ", "))
      try await loop.sleep(for: Self.pollInterval)
    case .switchStores:
      try await switchStores(current)
      return true
    }
    return false
  }

  private func switchStores(_ ledger: MoveLedger) async throws {
    try await registerOrphans(ledger)
    let files = StoreSwitch(configuration: configuration, sqlite: note.sqlite, leaseSeconds: note.leaseSeconds)
    try files.perform(to: note.url)
    try MoveNote.remove(in: configuration.dataDirectory)
    let metadata: Logger.Metadata = ["jobs": "\(ledger[note.node]?.copied ?? 0)", "kept": "\(files.keptPath)"]
    if ledger[note.node]?.stage == .everything {
      logger.notice("moved the store to PostgreSQL", metadata: metadata)
    } else {
      logger.warning("the cluster has moved to PostgreSQL without all jobs of this node", metadata: metadata)
    }
  }

  /// Registers the runners of the members that were given up, whose jobs other members may have copied.
  private func registerOrphans(_ ledger: MoveLedger) async throws {
    let orphans = note.runnersOfPeers.filter { $0.newOwner.flatMap { ledger[$0] }?.stage == .givenUp }
    if orphans.isEmpty || ledger[note.node]?.stage != .everything { return }
    let store = try await PostgresJobStore.openForMove(note.url, by: note.node, on: loop, logger: logger)
    let result = await Result<Void, any Error>.of {
      try await store.begin()
      try await store.importRunners(orphans, of: note.node)
    }
    await store.close()
    try result.get()
  }

  private func copy(_ pass: (StoreCopy) async throws -> Void) async throws {
    try await StoreCopy.run(
      note, configuration, on: loop, logger: logger,
      report: { (progress) async throws(JobStoreError) in
        if self.reportedAt.duration(to: .now) > .seconds(1) { try await self.save(progress) }
      }, pass)
  }

  private func save(_ progress: StoreCopy.Progress, and change: (inout MoveLedger) -> Void = { _ in })
    async throws(JobStoreError)
  {
    reportedAt = .now
    let saved = try await ledger { ledger in
      ledger.report(of: note.node) {
        ($0.jobs, $0.copied, $0.renamed, $0.problem) = (progress.jobs, progress.copied, progress.renamed, nil)
      }
      change(&ledger)
    }
    if saved[note.node]?.stage == .givenUp { throw .unavailable("this node was given up with --without") }
  }

  private func ledger(changing change: (inout MoveLedger) -> Void = { _ in }) async throws(JobStoreError) -> MoveLedger
  {
    if let ledger = try await table.ledger(of: note.attempt, changing: change) { return ledger }
    let path = MoveNote.path(in: configuration.dataDirectory)
    throw .unavailable("the database has no row of this move; to return to SQLite, delete \(path) on every node")
  }

  /// Repeats an unchanged message only twice a minute.
  private func log(_ level: Logger.Level, _ message: Logger.Message, _ key: String, _ value: String) {
    if let lastLogged, lastLogged.text == value, lastLogged.at.duration(to: .now) < .seconds(30) { return }
    lastLogged = (value, .now)
    logger.log(level: level, message, metadata: [key: "\(value)"])
  }
}
