import EventLoop
import Gossip
import Logging
import NodeSettings
import PostgresJobStore
import SQLiteJobStore
import Supervisor
import SupervisorAPI
import Terminal

/// Copies the store of a stopped node into PostgreSQL, a page at a time. Each pass can be repeated.
final class StoreCopy {
  /// How far the copy is.
  struct Progress {
    var jobs = 0
    var copied = 0
    var renamed = 0
  }

  /// What a node opens during its copy: one connection for the ledger, and those of `openForMove`.
  static let connections = 4

  private let note: MoveNote
  private let source: SQLiteJobStore
  private let target: PostgresJobStore
  private let snapshot: StoreSnapshot
  private let files: NodeFiles
  private let report: (Progress) async throws(JobStoreError) -> Void
  private(set) var progress = Progress()

  /// Opens both stores for `body`.
  /// - Parameter report: called after each page. It throws to stop the copy.
  static func run(
    _ note: MoveNote, _ configuration: NodeConfiguration, on loop: EventLoop, logger: Logger,
    report: @escaping (Progress) async throws(JobStoreError) -> Void,
    _ body: (StoreCopy) async throws -> Void
  ) async throws {
    var former = configuration
    former.store = .sqlite(path: note.sqlite)
    let files = try NodeFiles(former)
    let source = try await SQLiteJobStore.openReadOnly(path: note.sqlite, loop: loop, logger: logger)
    let result = await Result<Void, any Error>.of {
      let target = try await PostgresJobStore.openForMove(note.url, by: note.node, on: loop, logger: logger)
      let result = await Result<Void, any Error>.of {
        try await target.begin()
        let copy = StoreCopy(note, from: source, files, to: target, report: report)
        try await copy.snapshot.pin()
        try await copy.snapshot.load()
        copy.progress.jobs = try await source.census(of: JobStatus.allCases)
        try await body(copy)
      }
      await target.close()
      try result.get()
    }
    await source.close()
    try result.get()
  }

  private init(
    _ note: MoveNote, from source: SQLiteJobStore, _ files: NodeFiles, to target: PostgresJobStore,
    report: @escaping (Progress) async throws(JobStoreError) -> Void
  ) {
    (self.note, self.source, self.files, self.target, self.report) = (note, source, files, target, report)
    // Without checkpoints, its webhook messages are only those of the outbox. The others travel in the log.
    snapshot = StoreSnapshot(.sqlite(source), NodeFiles(), webhooks: [])
  }

  /// The transfers in which this node has given a job away.
  var moved: [TransferID] { snapshot.moved }

  /// Copies all but the unfinished jobs and the runners.
  func copyFinishedJobs(_ ledger: MoveLedger) async throws {
    try await target.mergeRecords(files.records.filter { $0.kind.reach != .members }, rules: SupervisorAPI.recordRules)
    try await copyLog()
    try await copyOutbox(ledger)
    snapshot.includeCode(namedIn: files.records)
    while let line = try await snapshot.nextFiles() {
      try await line.write(to: target)
      try await report(progress)
    }
    try await copyJobs(of: .ended, passing: .amidFinishedJobs)
  }

  /// Copies the rest.
  /// - Parameter configuredQueues: the queues of runners that a standalone node does not register.
  func copyUnfinishedJobs(_ ledger: MoveLedger, configuredQueues: [QueueName]) async throws {
    progress.copied = try await source.census(of: ExportPart.ended.statuses)
    progress.renamed = ledger[note.node]?.renamed ?? 0
    let givers = ledger.givers
    snapshot.settle(among: givers.nodes, moved: givers.moved)
    for part in [ExportPart.queuedOrRunning, .created] {
      progress.jobs += snapshot.stagedCount(in: part)
      try await copyJobs(of: part, passing: .amidUnfinishedJobs)
    }
    try await target.importRunners(snapshot.runners.filter { $0.newOwner == nil }, of: note.node)
    let runners = snapshot.runners + note.runnersOfPeers
    try await copyRateWindows(of: Set(runners.map(\.queue) + configuredQueues).sorted())
  }

  private func copyJobs(of part: ExportPart, passing crashPoint: MoveCrashPoint) async throws {
    let expected = try await source.census(of: part.statuses) + snapshot.stagedCount(in: part)
    var (next, count): (ExportPosition?, Int) = (ExportPosition(part), 0)
    while let position = next, position.part == part {
      let page = try await snapshot.jobs(from: position)
      next = page.next
      if page.jobs.isEmpty { continue }
      try await store(page.jobs)
      count += page.jobs.count
      progress.copied += page.jobs.count
      crashPoint.pass()
      try await report(progress)
    }
    guard count == expected else {
      throw JobStoreError.unavailable("read \(count) jobs from \(note.sqlite), but it has \(expected) of that status")
    }
  }

  private func store(_ jobs: [WholeJob]) async throws {
    let ids = zip(jobs, try await target.adopt(jobs)).map { $1.id(of: $0) }
    for (job, id) in zip(jobs, ids) {
      if id != job.record.job.id { progress.renamed += 1 }
      var place: PiecePlace? = job.hasPagedOutput ? .start : nil
      while let start = place {
        let page = try await snapshot.output(of: job, from: start)
        try await target.add(page, to: id)
        place = page.next
      }
    }
    let distinct = Set(ids)
    let found = try await target.census(among: distinct)
    guard found == distinct.count else {
      throw JobStoreError.unavailable("the database has only \(found) of \(distinct.count) jobs that it has accepted")
    }
  }

  private func copyLog() async throws {
    let end = try await source.ownLog(after: .max, limit: 1, matching: EventFilter())
    var position = end.oldest ?? 0
    try await target.continueLog(of: note.node, after: position, upTo: end.last)
    while position < end.last {
      let page = try await source.ownLog(after: position, limit: StoreSnapshot.pageJobs, matching: EventFilter())
      try await target.copyLog(page.events, of: note.node)
      position = page.last
      try await report(progress)
    }
    try await target.importWebhookCheckpoints(
      files.checkpoints.map { WebhookCheckpoint(webhook: $0.webhook, node: note.node, position: $0.position) })
  }

  private func copyOutbox(_ ledger: MoveLedger) async throws {
    // The time names the logs, which must differ between nodes and stay the same when a pass is repeated.
    let index = ledger.members.firstIndex { $0.node == note.node } ?? 0
    let time = Timestamp(milliseconds: ledger.proposedAt.milliseconds + Int64(index))
    var messages = WebhookImport(into: .postgres(target), exportedAt: time)
    while case let page = try await snapshot.nextWebhooks(), !page.isEmpty {
      for message in page { try await messages.add(message) }
    }
    try await messages.finish()
  }

  private func copyRateWindows(of queues: [QueueName]) async throws {
    var last: RatedStart.ID?
    repeat {
      let starts = try await source.ratedStarts(of: queues, after: last)
      let (reading, now) = (source.time.now, target.time.now)
      if !starts.isEmpty { try await target.keep(starts.map { $0.rebased(from: reading, to: now) }, refunding: []) }
      last = starts.continuation
    } while last != nil
  }
}

extension PostgresJobStore {
  /// Creates the tables if they are missing, and opens a session that cannot be mistaken for a node.
  static func openForMove(_ url: Secret, by node: NodeName, on loop: EventLoop, logger: Logger) async throws
    -> PostgresJobStore
  {
    let name = NodeName(trusted: "import-\(String(UInt64.random(in: .min ... .max), radix: 16))")
    // With the same instance, a session ends the lease of an interrupted one.
    var options = Options(url: url.reveal(), node: name, instance: "move-\(node)")
    options.connections = StoreCopy.connections - 1
    options.retention = .keepingAll
    options.requiresWritableSchema = true
    return try await open(options, loop: loop, logger: logger)
  }
}
