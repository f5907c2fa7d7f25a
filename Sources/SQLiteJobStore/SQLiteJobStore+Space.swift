import EventLoop
import JobModel
import JobStoreSupport

extension SQLiteJobStore: SizeQueries {
  package static let sizeDialect = SizeDialect(
    length: "length", output: "(SELECT coalesce(length(stdout), 0) + length(stderr) FROM outputs WHERE seq = j.seq)",
    finished: "status >= 3", end: "ended", tieBreak: "completed_at, seq", status: "status",
    time: .init(unitsPerMillisecond: 1, toNumber: { $0 }, fromNumber: { $0 }),
    variable: {
      // The operator `->>` needs SQLite 3.38, which Ubuntu 22.04 lacks. A literal dollar sign would become a placeholder.
      let value = "json_extract(CAST(environment AS TEXT), char(36) || '.\($0)')"
      return "CASE WHEN instr(environment, CAST('\($0)' AS BLOB)) > 0 THEN \(value) END"
    }, hasVariable: { "instr(environment, CAST('\"\($0)\":' AS BLOB)) > 0" })

  package func space() -> StoreSpace { reserve?.reading.space ?? StoreSpace() }

  package func expire(_ ids: [JobID]) async throws(JobStoreError) -> Int {
    guard !isClosed else { throw .closed }
    connections.beginUse()
    defer { connections.endUse() }
    do { return try await sweeper.expire(ids) } catch {
      throw error as? JobStoreError ?? .unavailable(error.storeReason)
    }
  }
}

extension SQLiteJobStore {
  var lackOfSpace: String {
    "the disk is full on node \(options.node), apart from a reserve; delete finished jobs or free some space"
  }

  /// Whether a step is new work for which there is no space.
  func lacksSpace(for step: PendingStep.Kind) -> Bool {
    switch step {
    case .transition(.retry): space().isFull
    case .transition(.start): reserve?.reading.refusesStarts == true
    default: false
    }
  }

  /// Notices what other programs do to the disk, until the task is cancelled.
  func watch(_ reserve: DiskReserve) async {
    await loop.repeating(every: .milliseconds(space().isFull ? 250 : 1000)) {
      try? await connections.writing { reserve.refill($0) }
    }
  }

  /// Deletes a job outside the group commit, which fails for as long as it holds a result that does not fit.
  func deleteAlone(_ id: JobID) async throws(JobStoreError) {
    let (event, time) = (JobEvent(.deleted, at: .now, node: options.node, who: JobEvent.caller), clock.read().time)
    try await transaction(locking: [id], for: .deletion) { database in
      guard let record = try database.fetch(JobRow.select, [.text(id.rawValue)], JobRow.record).first else {
        throw JobStoreError.notFound(id)
      }
      guard record.status != .running else { throw JobStoreError.wrongState(id, .running) }
      var commit = Commit(at: time)
      commit.changes = [JobChange(id: id, exists: true, record: nil, job: record.job, events: [event])]
      _ = try commit.apply(to: database)
      return [RecordReplacement(before: record, after: nil)]
    }
  }
}
