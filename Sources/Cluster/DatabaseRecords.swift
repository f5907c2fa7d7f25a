import EventLoop
import Gossip
import Logging

/// Reads and writes a `RecordDatabase` for `RecordKeeper`. Concurrent callers share one transaction.
actor DatabaseRecords {
  private final class Round {
    var proposals: [RecordMirror.Proposal] = []
    var result: Result<Void, RecordsUnwritable>?
    var written: Set<Record> = []
  }

  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let database: any RecordDatabase
  private nonisolated let excluded: Set<RecordKind>
  private let logger: Logger
  private let onRead: @Sendable ([Record]) async -> Void
  private var mirror: RecordMirror
  private var expired: [Record] = []
  /// The round that callers join; `nil` if none waits.
  private var nextRound: Round?
  private var isExchanging = false
  private let roundEnded: Waiters
  private var poller: Task<Void, Never>?
  private var hasReportedFailure = false
  /// When the latest successful transaction began.
  private var readAt = ContinuousClock.now

  /// How old a reading may be when the node starts work.
  static let freshness = pollInterval * 2
  /// Peers push their changes. Polling covers imports, and nodes that share only the database.
  private static let pollInterval = Duration.seconds(1)
  /// In each round one of the competing nodes wins, so only a fault needs this many.
  static let maximumAttempts = 64
  static let contention = RecordsUnwritable(reason: "other nodes keep changing the same record")

  /// - Parameter onRead: receives the changes in the database, before the callers that caused them resume.
  init(
    _ database: any RecordDatabase, except excluded: Set<RecordKind>, rules: RecordRules, on loop: EventLoop,
    logger: Logger, onRead: @escaping @Sendable ([Record]) async -> Void
  ) {
    self.database = database
    self.excluded = excluded
    self.loop = loop
    self.logger = logger
    self.onRead = onRead
    mirror = RecordMirror(rules: rules)
    roundEnded = Waiters(on: loop)
  }

  nonisolated func holds(_ kind: RecordKind) -> Bool { !excluded.contains(kind) }

  /// Notes a record that has taken effect without the database, for the next upload.
  func note(_ record: Record) { if holds(record.kind) { mirror.note(record) } }

  /// Deletes an expired record with the next transaction.
  func forget(_ record: Record) {
    if let row = mirror.stored[record.subject] { expired.append(row) }
    mirror.forget(record.subject)
  }

  /// Likewise for the rows before the cutoffs of their kinds.
  func forget(before cutoffs: [RecordKind: UInt64]) {
    if !cutoffs.isEmpty { expired += mirror.forget { $0.version < cutoffs[$0.kind] ?? 0 } }
  }

  func refresh() async throws(RecordsUnwritable) { _ = try await exchange([]) }

  func refreshIfStale() async throws(RecordsUnwritable) {
    if readAt.duration(to: .now) > Self.freshness { try await refresh() }
  }

  /// Returns once the database has each of these records, or one that overrides it.
  func save(_ records: [Record]) async throws(RecordsUnwritable) {
    for _ in 0..<Self.maximumAttempts + Record.batches(records).count {
      guard let missing = Record.batches(records.filter(mirror.lacks)).first else { return }
      _ = try await exchange(missing.map { .init(record: $0, basis: $0) })
    }
    throw Self.contention
  }

  // MARK: Background

  /// Uploads the noted records, and from then on polls and uploads in the background.
  func start() async {
    poller = Task(executorPreference: loop) { await self.poll() }
    await upload()
  }

  /// Stops polling, after a last upload. A poll in flight ends when the database is closed.
  func close() async {
    guard let poller else { return }
    poller.cancel()
    if !hasReportedFailure { await upload() }
  }

  private func poll() async {
    await loop.repeating(every: Self.pollInterval) {
      // Read first: the author of a gossiped record has usually stored it.
      do throws(RecordsUnwritable) { try await refresh() } catch {
        return loop.taskFailures.noteRetry(to: "read the records in the database", error.reason)
      }
      if !Task.isCancelled { await upload() }
    }
  }

  private func upload() async {
    do throws(RecordsUnwritable) {
      try await save(Array(mirror.unsaved.values))
      hasReportedFailure = false
    } catch {
      loop.taskFailures.noteRetry(to: "save records in the database", error.reason)
      if hasReportedFailure { return }
      hasReportedFailure = true
      logger.warning("some records are not in the database yet", metadata: ["reason": "\(error.reason)"])
    }
  }

  // MARK: Transactions

  /// Writes each record unless the database has one that overrides its basis, and returns those that it has written.
  func exchange(_ proposals: [RecordMirror.Proposal]) async throws(RecordsUnwritable) -> Set<Record> {
    let round = nextRound ?? Round()
    nextRound = round
    round.proposals += proposals
    if !isExchanging {
      isExchanging = true
      // A task of its own, so that one caller's cancellation does not fail the others.
      Task(executorPreference: loop) { await self.runRounds() }
    }
    await roundEnded.wait(while: { round.result == nil })
    try round.result!.get()
    return round.written
  }

  private func runRounds() async {
    while let round = nextRound.take() {
      let (writes, deletions) = (mirror.writes(for: round.proposals), expired)
      // A failed deletion is not repeated here. Every node finds the record expired after its next start.
      expired = []
      let start = ContinuousClock.now
      do {
        let changes = try await database.exchange(writes, deleting: deletions, since: mirror.position)
        mirror.apply(changes)
        round.written = Set(round.proposals.map(\.record).filter { mirror.stored[$0.subject] == $0 })
        if !changes.records.isEmpty { await onRead(changes.records) }
        (round.result, readAt) = (.success(()), start)
      } catch {
        round.result = .failure(RecordsUnwritable(reason: "\(error)"))
      }
      roundEnded.resumeAll()
    }
    isExchanging = false
  }
}
