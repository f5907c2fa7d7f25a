import EventLoop
import GRDB
import JobStoreSupport
import Supervisor

// Retention deletes finished jobs oldest first, in small batches so that no commit waits long. SQLite reuses the freed
// pages. `StoreClock` measures the age of jobs.

extension SQLiteJobStore {
  private static var jobsAtOnce: Int { 200 }

  /// Runs retention now and then at every interval.
  func startRetention() {
    retain()
    retaining = Task(executorPreference: loop) { [self] in
      while (try? await loop.sleep(for: options.retention.interval)) != nil { await retain() }
    }
  }

  /// Requests a retention pass; passes never overlap. Called at startup, at every interval, and after every 1,000
  /// finished jobs.
  func retain() {
    isRetentionDue = true
    guard !isClosed, !isRetaining else { return }
    isRetaining = true
    Task(executorPreference: loop) { await self.retainWhileDue() }
  }

  private func retainWhileDue() async {
    while isRetentionDue, !isClosed {
      isRetentionDue = false
      finishedSinceRetention = 0
      await saveClock()
      let before = statistics.expiredJobs
      while await retainOnce() {}
      await truncateLog()
      let count = statistics.expiredJobs - before
      if count > 0 { logger.info("deleted finished jobs, as the retention says", metadata: ["jobs": "\(count)"]) }
    }
    isRetaining = false
    progress.resumeAll()
  }

  /// Deletes one batch of expired jobs, and returns whether more may remain.
  private func retainOnce() async -> Bool {
    guard !isClosed else { return false }
    let pool = self.pool
    if finished == nil { await count { $0.finished = $1 } }
    let excess = max(0, (finished?.count ?? 0) - options.retention.maximumJobs)
    let limit = Self.jobsAtOnce
    let oldest = options.retention.days > 0 ? readClock() - Int64(options.retention.days * 86_400_000) : Int64.min
    let (expired, deleted): ([FinishedJob], [FinishedJob])
    var locked: [FinishedJob] = []
    defer { for job in locked { unlock(job.id) } }
    do {
      expired = try await loop.blocking { try Self.expired(excess: excess, before: oldest, limit: limit, in: pool) }
      // A job that is in use stays, and the others cannot be used meanwhile: a retry must not update a row that is gone.
      locked = expired.filter { unwritten.onDisk($0.id) == nil && !reads.contains($0.id) }
      for job in locked { reads.lock(job.id) }
      deleted = try await loop.blocking { [locked] in try Self.delete(locked, from: pool) }
    } catch {
      logger.warning("cannot delete old jobs", metadata: ["reason": "\(Self.reason(error))"])
      return false
    }
    statistics.expiredJobs += deleted.count
    for job in deleted {
      finished?.remove(job)
      cache.remove(job.id)
    }
    return expired.count == limit && !deleted.isEmpty
  }

  /// Counts rows between two commits and delivers the count in commit order, so that each row is counted exactly once.
  /// - Parameter keep: called on the actor with the return value: the count, or `nil` if counting failed.
  @discardableResult
  func count<Rows: RowCount>(_ keep: @escaping @Sendable (isolated SQLiteJobStore, Rows?) -> Void) async -> Rows? {
    await withCheckedContinuation { continuation in
      write { [self] database in
        let rows = try? Rows(in: database)
        loop.execute {
          self.assumeIsolated { keep($0, rows) }
          continuation.resume(returning: rows)
        }
      }
    }
  }

  /// Finds the oldest finished jobs: `excess` of them, and those that ended before a time of the store's clock.
  private nonisolated static func expired(
    excess: Int, before oldest: Int64, limit: Int, in pool: DatabasePool
  ) throws -> [FinishedJob] {
    try pool.read { database in
      try Row.fetchAll(
        database,
        sql: """
          SELECT seq, id, ended, runner, status FROM jobs WHERE status >= 3 ORDER BY ended, completed_at, seq
          LIMIT \(limit)
          """
      ).enumerated().filter { $0.offset < excess || ($0.element["ended"] as Int64) < oldest }.map(\.element).map {
        FinishedJob(
          seq: $0["seq"], id: JobID(trusted: $0["id"]), runner: RunnerName(trusted: $0["runner"]),
          status: JobStatus(number: $0["status"]), ended: $0["ended"])
      }
    }
  }

  /// Deletes jobs that are still finished, and returns these.
  private nonisolated static func delete(_ expired: [FinishedJob], from pool: DatabasePool) throws -> [FinishedJob] {
    guard !expired.isEmpty else { return [] }
    return try pool.writeWithoutTransaction { database in
      var deleted: [FinishedJob] = []
      try database.inTransaction(.immediate) {
        // Someone may have deleted one since, and even created it anew.
        let statement = try database.cachedStatement(
          sql: "DELETE FROM jobs WHERE seq = ? AND id = ? AND status >= 3 AND ended = ?")
        for job in expired {
          try statement.execute(arguments: [job.seq, job.id.rawValue, job.ended])
          if database.changesCount > 0 { deleted.append(job) }
        }
        return .commit
      }
      return deleted
    }
  }

  // MARK: The clock

  /// Advances the store's clock and logs any jump of the wall clock.
  /// - Returns: the store's time, in milliseconds.
  func readClock() -> Int64 {
    switch clock.advance(to: options.reading(bootID)) {
    case .leapt(let leap):
      logger.warning(
        """
        the date has leapt, or this machine was off: finished jobs are kept for as much longer, since retention counts \
        the time that has certainly passed
        """, metadata: ["seconds": "\(leap.milliseconds / 1000)"])
    case .returned: logger.notice("the date is back where it was before its leap")
    case .confirmed: logger.notice("the date has been steady for a day since its leap, and is taken for right")
    case nil: break
    }
    return clock.time
  }

  /// The size of an unconfirmed wall-clock jump in milliseconds, negative if backwards; `nil` if there is none.
  public var unconfirmedLeap: Int64? {
    _ = readClock()
    return clock.leap?.milliseconds
  }

  /// Accepts the wall clock as correct after a jump.
  /// - Returns: the size of the jump in milliseconds; 0 if there was none to confirm.
  public func confirmClock() async -> Int64 {
    guard let leap = unconfirmedLeap, clock.confirm() else { return 0 }
    logger.notice("an operator has confirmed the date after its leap", metadata: ["seconds": "\(leap / 1000)"])
    if !isClosed {
      uses += 1
      await saveClock()
      uses -= 1
    }
    return leap
  }

  private func saveClock() async {
    _ = readClock()
    let (pool, clock) = (self.pool, self.clock)
    // If this fails, a later pass saves the clock. Until then the file only undercounts time.
    try? await loop.blocking { try pool.writeWithoutTransaction { try Self.save(clock, in: $0) } }
  }

  nonisolated static func save(_ clock: StoreClock, in database: Database) throws {
    try database.execute(sql: "INSERT OR REPLACE INTO meta VALUES ('clock', ?)", arguments: [clock.text])
  }
}
