import EventLoop
import ExactText
import Gossip
import Logging

/// Persists and changes a node's records, with or without a cluster.
///
/// A local change is on disk and pushed to reachable peers before it returns. Changes from peers are written in the
/// background. With a `RecordDatabase`, a change is in the database before it returns, and the disk is a cache.
public actor RecordKeeper {
  private nonisolated let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  nonisolated let rules: RecordRules
  private let author: MemberName
  private let file: RecordFile
  private let logger: Logger
  private let onChange: @Sendable (Record) -> Void
  private let onForget: @Sendable (Record) -> Void
  private let date: @Sendable () -> UInt64
  /// The date by which records expire; see `dropExpired`.
  private var trusted: TrustedDate
  package private(set) var map: RecordMap
  /// The rollback candidates of each subject (a record's kind and name) that is being written: its previous record, and
  /// any that peers have sent since. If the write fails, the one that wins by the conflict rule is restored.
  private var fallbacks: [Record.Subject: [Record]] = [:]
  private var database: DatabaseRecords?
  /// The subjects that are being changed in the database.
  private var changing: Set<Record.Subject> = []
  /// Until `confirmDatabase`, the records from all other sources.
  private var withoutDatabase: RecordMap?
  private var setAside: [Record] = []
  private weak var cluster: ClusterNode?
  /// The kinds that change only with a majority, where the cluster has voters.
  private var guardedKinds: Set<RecordKind> = []
  /// Changes so far, and how many of them are on the disk.
  private var changeCount: UInt64 = 0
  private var writtenCount: UInt64 = 0
  /// The subjects that have changed since the last write began.
  private var unwritten: Set<Record.Subject> = []
  /// Where changes are appended; `nil` if the next write must be a snapshot.
  private var extent: RecordFile.Extent?
  private var nextSnapshot = Duration.zero
  private var isWriting = false
  private var hasOverdueWrite = false
  private var writer: Task<Void, Never>?
  private var isClosed = false
  private let writeWaiters: Waiters

  /// Loads the records of the previous run. Blocking.
  /// - Parameters:
  ///   - path: the path of the records file.
  ///   - author: this node.
  ///   - rules: the conflict and expiry rules of each kind.
  ///   - date: returns the current time, in milliseconds since 1970.
  ///   - onForget: called on the loop for each record that is dropped without a removal.
  ///   - onChange: called synchronously for each loaded record, and later on the loop for each new winning record.
  public init(
    path: String, author: MemberName, rules: RecordRules, on loop: EventLoop, logger: Logger,
    date: @escaping @Sendable () -> UInt64 = { GossipNode.date },
    onForget: @escaping @Sendable (Record) -> Void = { _ in }, onChange: @escaping @Sendable (Record) -> Void
  ) throws(RecordsUnreadable) {
    self.loop = loop
    self.author = author
    self.rules = rules
    self.logger = logger
    self.onChange = onChange
    self.onForget = onForget
    self.date = date
    file = RecordFile(path: path)
    trusted = TrustedDate(previousRun: file.date, date: date(), at: MonotonicClock.now)
    map = RecordMap(rules: rules)
    writeWaiters = Waiters(on: loop)
    for record in Record.inMergeOrder(try file.read()) where map.merge(record, date: Self.noExpiryDate) {
      onChange(record)
    }
  }

  /// All records, including tombstones, sorted by kind and name.
  public var records: [Record] { map.all }

  /// Returns one record, which may be a tombstone.
  package func record(_ kind: RecordKind, _ name: String) -> Record? {
    map[Record.Subject(kind: kind, name: ExactText(name))]
  }

  /// Returns, once, the records that this node still had when their removal had already expired.
  package func takeSetAside() -> [Record] {
    defer { setAside = [] }
    return setAside
  }

  /// The records to gossip and to write to disk.
  var confirmedRecords: [Record] { (withoutDatabase ?? map).all }

  /// A date that disables expiry in `merge`. Only `dropExpired` expires records, because the clock may be wrong.
  private static let noExpiryDate: UInt64 = 0

  /// Only a snapshot drops expired and replaced records, so the first write after this time is one.
  private static let snapshotInterval = Duration.seconds(3600)

  /// What to write for a subject: a new value or a tombstone.
  public enum Change: Sendable {
    /// A new value.
    case set(body: [UInt8])
    case remove(body: [UInt8])
  }

  /// Changes a record, persists it and announces it to peers.
  /// - Parameter decide: receives the current record and all records; returns the change, or `nil` for none. With a
  ///   database, it is called again if another node has changed the record meanwhile.
  /// - Returns: the new record, `nil` if nothing changed, or the error that `decide` threw.
  /// - Throws: `RecordsUnwritable`. If the disk write failed, a new value is rolled back to the previous record, or to
  ///   a tombstone if there was none. A removal still takes effect, in memory and at the peers, and is written once the
  ///   disk recovers.
  public func change<Refusal: Error>(
    _ subject: Record.Subject,
    _ decide: @Sendable (Record?, RecordMap) throws(Refusal) -> Change?
  ) async throws(RecordsUnwritable) -> Result<Record?, Refusal> {
    try await change(each: [subject]) { (_, known, all) throws(Refusal) in try decide(known, all) }.map(\.first)
  }

  /// Changes the records of distinct subjects together, each as `change` would.
  ///
  /// `decide` sees the records as they were before the batch, and a refusal ends it. On disk, a batch is one atomic
  /// write. In a database it can take several transactions, so a part may remain after a failure or a late refusal.
  /// - Returns: the new records, or the error that `decide` threw.
  package func change<Refusal: Error>(
    each subjects: [Record.Subject],
    _ decide: @Sendable (Record.Subject, Record?, RecordMap) throws(Refusal) -> Change?
  ) async throws(RecordsUnwritable) -> Result<[Record], Refusal> {
    guard let database, subjects.contains(where: { database.holds($0.kind) }) else {
      guard subjects.contains(where: { guardedKinds.contains($0.kind) }), let voters = await cluster?.majorityKeeper
      else { return try await changeOnDisk(each: subjects, decide) }
      return try await change(subjects, with: voters, decide)
    }
    precondition(subjects.allSatisfy { database.holds($0.kind) }, "a batch mixes shared and local kinds")
    return try await change(subjects, in: database, decide)
  }

  /// Replaces a record unless it has changed meanwhile; `nil` stands for none or a tombstone.
  ///
  /// This takes effect even if the disk is full or hangs, or the database is down. Both then catch up later.
  package func replace(_ expected: Record?, of subject: Record.Subject, with body: [UInt8]?, tombstone: [UInt8] = [])
    async
  {
    let known = map[subject]
    let record = nextVersion(subject, body ?? tombstone, isRemoved: body == nil)
    guard (known?.isRemoved == true ? nil : known) == expected, merge(record) else { return }
    await writeUnlessOverdue(after: .seconds(5))
    await announce([record])
  }

  /// The alert about a hung disk is a record too.
  func writeUnlessOverdue(after time: Duration) async {
    if hasOverdueWrite { return scheduleWrite() }
    let isInTime = Promise<Bool>(on: loop)
    let limit = DelayedTask(after: time, on: loop) { isInTime.resolve(false) }
    defer { limit.cancel() }
    Task(executorPreference: loop) {
      do throws(RecordsUnwritable) { try await self.write() } catch { await self.scheduleWrite() }
      isInTime.resolve(true)
    }
    if await !isInTime.value() { hasOverdueWrite = isWriting }
  }

  private func changeOnDisk<Refusal: Error>(
    each subjects: [Record.Subject],
    _ decide: @Sendable (Record.Subject, Record?, RecordMap) throws(Refusal) -> Change?
  ) async throws(RecordsUnwritable) -> Result<[Record], Refusal> {
    // Wait while an earlier change of a subject is being written. It may still be rolled back, so `decide` must not
    // see it yet.
    await writeWaiters.wait(while: { subjects.contains { fallbacks[$0] != nil } })
    let decision = try nextVersions(subjects, decide)
    guard case .success(let records) = decision else { return decision }
    // Even if nothing changes, the current state may not be on disk yet.
    do throws(RecordsUnwritable) { try await commit(records) } catch {
      // A removal is not rolled back when the write fails. It stays in effect, so the peers must learn of it too.
      await announce(records.filter { map[$0.subject] == $0 })
      throw error
    }
    await announce(records)
    return decision
  }

  /// Applies records and writes them. If the write fails, all but removals are rolled back.
  private func commit(_ records: [Record]) async throws(RecordsUnwritable) {
    for record in records {
      fallbacks[record.subject] = map[record.subject].map { [$0] } ?? []
      merge(record)
    }
    defer {
      for record in records { fallbacks[record.subject] = nil }
      writeWaiters.resumeAll()
    }
    do throws(RecordsUnwritable) { try await write() } catch {
      for record in records where !record.isRemoved && map[record.subject] == record { rollBack(record) }
      scheduleWrite()
      throw error
    }
  }

  /// Undoes `record`, whose write failed, by restoring the winner among its `fallbacks`, or a tombstone if there is
  /// none.
  ///
  /// The restored record keeps its old version. With a new one it would override what peers have changed meanwhile.
  private func rollBack(_ record: Record) {
    var former = fallbacks[record.subject] ?? []
    if former.isEmpty { former = [nextVersion(record.subject, record.body, isRemoved: true)] }
    map.remove(record.subject)
    withoutDatabase?.remove(record.subject)
    for candidate in former { merge(candidate) }
  }

  private func nextVersions<Refusal: Error>(
    _ subjects: [Record.Subject],
    _ decide: @Sendable (Record.Subject, Record?, RecordMap) throws(Refusal) -> Change?
  ) throws(RecordsUnwritable) -> Result<[Record], Refusal> {
    var records: [Record] = []
    var added = 0
    for subject in subjects {
      let known = map[subject]
      let change: Change?
      do throws(Refusal) { change = try decide(subject, known, map) } catch { return .failure(error) }
      guard let change else { continue }
      let record =
        switch change {
        case .set(let body): nextVersion(subject, body, isRemoved: false)
        case .remove(let body): nextVersion(subject, body, isRemoved: true)
        }
      guard map.accepts(record, after: added) else {
        throw RecordsUnwritable(
          reason: known == nil ? "the record limit is reached" : "the existing record takes precedence")
      }
      if known == nil { added += 1 }
      records.append(record)
    }
    return .success(records)
  }

  private func nextVersion(_ subject: Record.Subject, _ body: [UInt8], isRemoved: Bool) -> Record {
    Record(
      kind: subject.kind, name: subject.name,
      version: max(date(), (map[subject]?.version ?? 0) + 1, map.cutoffs[subject.kind] ?? 0),
      author: author, isRemoved: isRemoved, body: body)
  }

  // MARK: Majorities

  package func requireMajority(for kinds: Set<RecordKind>) { guardedKinds = kinds }

  private func change<Refusal: Error>(
    _ subjects: [Record.Subject], with voters: MajorityKeeper,
    _ decide: @Sendable (Record.Subject, Record?, RecordMap) throws(Refusal) -> Change?
  ) async throws(RecordsUnwritable) -> Result<[Record], Refusal> {
    do throws(NoMajority) { try await voters.refresh(subjects) } catch {
      // A key must be revocable on a node that is cut off, and a removal carries no outdated contents.
      guard case .success(let records) = try nextVersions(subjects, decide), !records.isEmpty,
        records.allSatisfy(\.isRemoved)
      else { throw RecordsUnwritable(error, isInEffect: false) }
    }
    let decision = try await changeOnDisk(each: subjects, decide)
    guard case .success = decision else { return decision }
    // An earlier call may have made the same change, and failed to replicate it.
    do throws(NoMajority) { try await voters.replicate(subjects.compactMap { map[$0] }) } catch {
      throw RecordsUnwritable(error, isInEffect: true)
    }
    return decision
  }

  // MARK: Quotas

  /// Replaces the older tombstones of a kind by a cutoff, once they take half of its quota.
  package func compact(_ kind: RecordKind) async throws(RecordsUnwritable) {
    let latest = date() - min(date(), UInt64(TestDelays.capped(60)) * 1000)
    guard let cutoff = map.dueCutoff(of: kind, notAfter: latest) else { return }
    // The live records need versions after the cutoff.
    let live = map.all(of: kind).filter { !$0.isRemoved && $0.version < cutoff }.map(\.subject)
    _ = try await change(each: live) { (_, known, _) throws(Never) in
      known.flatMap { $0.isRemoved ? nil : .set(body: $0.body) }
    }
    let record = Record(cutting: kind, before: cutoff, by: author)
    guard merge(record) else { return }
    scheduleWrite()
    await announce([record])
  }

  /// Records usually expire with a write, which a full quota prevents.
  package func expireIfCrowded() { if !map.crowdedKinds.isEmpty { dropExpired() } }

  private func deleteCutOffRows() {
    if withoutDatabase == nil { database?.assumeIsolated { [cutoffs = map.cutoffs] in $0.forget(before: cutoffs) } }
  }

  // MARK: The database

  /// Applies the records of a database, and writes later changes there.
  ///
  /// It may be another cluster's database. Until `confirmDatabase`, its records therefore reach neither the disk nor
  /// the peers, and theirs do not reach it.
  /// - Parameter excluded: the kinds that stay out of the database.
  package func use(_ store: any RecordDatabase, except excluded: Set<RecordKind>) async throws(RecordsUnwritable) {
    let database = DatabaseRecords(store, except: excluded, rules: rules, on: loop, logger: logger) { [weak self] in
      await self?.read($0)
    }
    (self.database, withoutDatabase) = (database, map)
    try await database.refresh()
    for record in map.all { await database.note(record) }
  }

  var usesDatabase: Bool { database != nil }

  /// Reads the database's changes unless that was done lately, since a node that was cut off may have missed a pause.
  package func refreshIfStale() async throws(RecordsUnwritable) { try await database?.refreshIfStale() }

  /// Merges the database's records with those of the disk and the peers, from now on. Does nothing without a database.
  package func confirmDatabase() async {
    guard withoutDatabase.take() != nil else { return }
    changeCount += 1
    nextSnapshot = .zero
    scheduleWrite()
    deleteCutOffRows()
    await cluster?.spread(map.all)
    await database?.start()
  }

  private func read(_ records: [Record]) async {
    let new = Record.inMergeOrder(records).filter { apply($0) }
    if records.contains(where: map.isCutOff) { deleteCutOffRows() }
    guard !new.isEmpty, withoutDatabase == nil else { return }
    scheduleWrite()
    await cluster?.spread(new)
  }

  /// Changes records by compare-and-swap, so that concurrent changes at different nodes build on each other.
  private func change<Refusal: Error>(
    _ subjects: [Record.Subject], in database: DatabaseRecords,
    _ decide: @Sendable (Record.Subject, Record?, RecordMap) throws(Refusal) -> Change?
  ) async throws(RecordsUnwritable) -> Result<[Record], Refusal> {
    await writeWaiters.wait(while: { !changing.isDisjoint(with: subjects) })
    changing.formUnion(subjects)
    defer {
      changing.subtract(subjects)
      writeWaiters.resumeAll()
    }
    var pending = subjects
    var changed: [Record] = []
    for _ in 0..<DatabaseRecords.maximumAttempts {
      var known: [Record.Subject: Record] = [:]
      for subject in pending { known[subject] = map[subject] }
      switch try nextVersions(pending, decide) {
      case .failure(let refusal):
        try? await database.refresh()
        if pending.allSatisfy({ map[$0] == known[$0] }) { return .failure(refusal) }
      case .success(let records):
        let stored = try await store(records, over: known, in: database)
        let kept = Set(pending).subtracting(records.map(\.subject))
        if !kept.isEmpty {
          try await database.refresh()
          try await database.save(kept.compactMap { known[$0] })
        }
        changed += stored
        let settled = kept.filter { map[$0] == known[$0] }.union(stored.map(\.subject))
        pending.removeAll(where: settled.contains)
        if pending.isEmpty { return .success(changed) }
      }
    }
    throw DatabaseRecords.contention
  }

  /// Writes and announces records, and returns those that no other node's change has preempted.
  private func store(
    _ records: [Record], over known: [Record.Subject: Record], in database: DatabaseRecords
  ) async throws(RecordsUnwritable) -> [Record] {
    let removals = records.filter(\.isRemoved)
    if !removals.isEmpty { try await remove(removals, in: database) }
    var stored = removals.filter { map[$0.subject]?.isRemoved != false }
    for batch in Record.batches(records.filter { !$0.isRemoved }) {
      let written = try await database.exchange(batch.map { .init(record: $0, basis: known[$0.subject]) })
      let own = batch.filter(written.contains)
      await announce(own)
      stored += own
    }
    return stored
  }

  /// Applies removals here and at the peers first, so that a key is revoked even while the database is down.
  private func remove(_ records: [Record], in database: DatabaseRecords) async throws(RecordsUnwritable) {
    // A failed write of the cache is logged and repeated in the background.
    try? await commit(records)
    await announce(records)
    do throws(RecordsUnwritable) { try await database.save(records) } catch {
      throw RecordsUnwritable(
        reason: "\(error.reason); it is in effect on the reachable nodes, which save it when the database is back")
    }
  }

  // MARK: The cluster

  /// Sets the cluster to which subsequent changes are announced.
  func attach(_ cluster: ClusterNode) { self.cluster = cluster }

  private func announce(_ records: [Record]) async {
    for batch in Record.batches(records) { await cluster?.announce(batch) }
  }

  /// Merges a record from gossip and schedules a write if it wins.
  func learned(_ record: Record) {
    let isCrowded = map.count(of: record.kind) >= RecordMap.maximumWithOldRemovals
    if isCrowded, map[record.subject] == nil, map.isOldRemoval(record, at: date()) { return }
    fallbacks[record.subject]?.append(record)
    if merge(record) { scheduleWrite() }
  }

  /// Like `apply`, for a record that does not come from the database.
  @discardableResult
  private func merge(_ record: Record) -> Bool {
    _ = withoutDatabase?.merge(record, date: Self.noExpiryDate)
    guard apply(record) else { return false }
    database?.assumeIsolated { $0.note(record) }
    return true
  }

  /// Merges a record into memory and, if it wins, calls `onChange` and returns true.
  private func apply(_ record: Record) -> Bool {
    let known = map[record.subject]
    let atRisk = known == record ? nil : record.cutKind.map(map.all)
    guard map.merge(record, date: Self.noExpiryDate) else { return false }
    if let atRisk {
      atRisk.filter(map.isCutOff).forEach(onForget)
      deleteCutOffRows()
    }
    if let known, !known.isRemoved, map.isOldRemoval(record, at: date()) { setAside.append(known) }
    changeCount += 1
    unwritten.insert(record.subject)
    onChange(record)
    return true
  }

  // MARK: The disk

  /// Schedules a delayed write, to batch bursts of records, and retries until it succeeds.
  private func scheduleWrite() {
    guard writer == nil, !isClosed else { return }
    writer = Task(executorPreference: loop) { await self.writeSoon() }
  }

  private func writeSoon() async {
    var pause = Duration.milliseconds(100)
    while writtenCount < changeCount, !isClosed {
      guard (try? await loop.sleep(for: pause)) != nil else { break }
      do throws(RecordsUnwritable) { try await write() } catch {
        logger.error("cannot write the records of the cluster, trying again", metadata: ["reason": "\(error.reason)"])
        loop.taskFailures.noteRetry(to: "write the records of the cluster", error.reason)
        pause = .seconds(5)
      }
    }
    writer = nil
  }

  /// Stops background writes and flushes pending changes. Logs a failure.
  public func close() async {
    await database?.close()
    isClosed = true
    writer?.cancel()
    await writer?.value
    do throws(RecordsUnwritable) { try await write() } catch {
      logger.error("cannot write the records of the cluster", metadata: ["reason": "\(error.reason)"])
    }
  }

  /// Drops the records that have expired by the `TrustedDate`, so that a clock that is ahead deletes nothing early.
  private func dropExpired() {
    let date = trusted.advance(to: date(), at: MonotonicClock.now)
    for record in map.reap(date: date, keepingNewest: true, keepingRemovals: true) {
      onForget(record)
      database?.assumeIsolated { $0.forget(record) }
    }
  }

  /// Returns when all changes up to now are on the disk.
  private func write() async throws(RecordsUnwritable) {
    let wanted = changeCount
    while writtenCount < wanted {
      if isWriting {
        await writeWaiters.wait(while: { isWriting })
        continue
      }
      isWriting = true
      defer {
        (isWriting, hasOverdueWrite) = (false, false)
        writeWaiters.resumeAll()
      }
      let upTo = changeCount
      if await !appendChanges() { try await writeSnapshot() }
      writtenCount = upTo
    }
  }

  /// - Returns: `false` if a snapshot is due, or has to repair the file.
  private func appendChanges() async -> Bool {
    // After `confirmDatabase`, the file lacks more than the unwritten records.
    guard let last = extent.take(), nextSnapshot != .zero else { return false }
    if last.needsSnapshot || MonotonicClock.now >= nextSnapshot {
      let waits = try? await loop.blocking { [file] () throws -> Bool in file.shouldDelaySnapshot(after: last) }
      guard waits == true else { return false }
    }
    let records = unwritten.compactMap { (withoutDatabase ?? map)[$0] }
    unwritten = []
    extent = try? await SideThreads.state.run { [file] in try file.append(records, after: last) }
    return extent != nil
  }

  private func writeSnapshot() async throws(RecordsUnwritable) {
    dropExpired()
    let records = confirmedRecords
    unwritten = []
    nextSnapshot = MonotonicClock.now + Self.snapshotInterval
    do { extent = try await SideThreads.state.run { [file] in try file.write(records) } } catch {
      throw RecordsUnwritable(reason: "cannot write to the disk of this node: \(error)")
    }
  }
}
