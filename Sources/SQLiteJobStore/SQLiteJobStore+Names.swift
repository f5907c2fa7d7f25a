import JobModel
import JobStoreSupport

// Lookups of ids and unique keys for peers, and the resolution of duplicate ids.

extension SQLiteJobStore: JobNameStore {
  package func obstacles(to claims: [NameClaim]) async throws(JobStoreError) -> [Int: NameObstacle] {
    let now = time.now
    return try await connections.reading { database in
      let lookup = try database.statement("SELECT 1 FROM jobs WHERE id = ?")
      var found: [Int: NameObstacle] = [:]
      for (index, claim) in claims.enumerated() {
        if let key = claim.key { found[index] = try Self.holder(of: key, at: now, in: database).map { .keyHolder($0) } }
        if let id = claim.id { try lookup.run([.text(id.rawValue)]) { _ in found[index] = .job } }
      }
      return found
    }
  }

  /// Returns a job that holds a key: one that is in one of the key's states, or was created within its time window.
  nonisolated static func holder(of claim: KeyClaim, at now: Timestamp, in database: Database) throws -> JobID? {
    let key = claim.key
    // The unary `+` keeps the planner off the index by runner.
    let subqueries = JobStatus.allCases.compactMap { status -> String? in
      let isHolding = key.states.contains(status)
      guard isHolding || key.seconds > 0 else { return nil }
      return """
        SELECT id FROM jobs WHERE \(Schema.firstOption) = ?1 AND \(Schema.hasUniqueKey) AND status = \(status.number)
        AND +runner = ?2 AND id <> ?4\(isHolding ? "" : " AND created_at > ?3")
        """
    }
    guard !subqueries.isEmpty else { return nil }
    let windowStart = now + .seconds(-key.seconds)
    return try database.text(
      subqueries.joined(separator: " UNION ALL ") + " LIMIT 1",
      [.text(key.word), .text(claim.runner.rawValue), .integer(windowStart.milliseconds), .text(claim.job.rawValue)]
    ).map { JobID(trusted: $0) }
  }

  package func names(before cursor: Int64, limit: Int) async throws(JobStoreError) -> (
    names: [ExclusiveName], next: Int64?
  ) {
    try await connections.reading { database in
      let sql = """
        SELECT runner, CASE WHEN \(Schema.hasUniqueKey) THEN options END, id, seq FROM jobs
        WHERE seq < ? ORDER BY seq DESC LIMIT ?
        """
      let rows = try database.fetch(sql, [.integer(cursor), .integer(Int64(limit))]) {
        (key: Self.key(of: $0.text(0)!, options: $0.text(1)), id: JobID(trusted: $0.text(2)!), seq: $0.int(3)!)
      }
      return (rows.map { .id($0.id) } + rows.compactMap(\.key), rows.count == limit ? rows.last?.seq : nil)
    }
  }

  package func activeKeys() async throws(JobStoreError) -> [ExclusiveName] {
    try await connections.reading { database in
      let sql =
        "SELECT runner, options FROM jobs INDEXED BY jobs_by_unique_key WHERE \(Schema.hasUniqueKey) AND status <= 2"
      return try database.fetch(sql) { Self.key(of: $0.text(0)!, options: $0.text(1)) }.compactMap(\.self)
    }
  }

  private nonisolated static func key(of runner: String, options: String?) -> ExclusiveName? {
    options.flatMap { JobOptions(text: $0).unique }.map { .key(RunnerName(trusted: runner), $0.key) }
  }

  package func surrenderID(of record: JobRecord, becoming renamed: Job?) async throws(JobStoreError) {
    let (id, node) = (record.job.id, options.node)
    try await transaction(locking: renamed.map { [id, $0.id] } ?? [id]) { database in
      func stored(_ id: JobID) throws -> JobRecord? {
        try database.fetch(JobRow.select, [.text(id.rawValue)], JobRow.record).first
      }
      guard let before = try stored(id), before.job == record.job, before.status == record.status,
        before.attempt == record.attempt, before.status != .running
      else { throw JobStoreError.contended }
      guard let renamed else {
        try PieceRows.delete(ofJobWhere: "id = ?", [.text(id.rawValue)], in: database)
        try database.run("DELETE FROM jobs WHERE id = ?", [.text(id.rawValue)])
        // Not `deleted`, because for clients the job still exists.
        let reason = "merged with an identical job on another node"
        let event = JobEvent(.moved, at: .now, node: node, attempt: before.attempt, reason: reason)
        try Self.append(event, about: before.job, to: database)
        return [RecordReplacement(before: before)]
      }
      guard try stored(renamed.id) == nil else { throw JobStoreError.contended }
      let events = JobEvent.renaming(before, to: renamed.id, at: node)
      // Output refers to the row's `seq`, so it follows.
      try database.run(
        "UPDATE jobs SET id = ?, history = coalesce(history, '') || ? WHERE id = ?",
        [.text(renamed.id.rawValue), .text(events.renamed.text()), .text(id.rawValue)])
      try Self.append(events.original, about: before.job, to: database)
      try Self.append(events.renamed, about: renamed, to: database)
      return [RecordReplacement(before: before), RecordReplacement(after: try stored(renamed.id))]
    }
  }

  package func append(_ event: JobEvent, about job: Job) async throws(JobStoreError) {
    try await transaction(locking: []) { database in
      try Self.append(event, about: job, to: database)
      return []
    }
  }

  private nonisolated static func append(_ event: JobEvent, about job: Job, to database: Database) throws {
    try database.run(JobRow.insertEvents, JobRow.eventValues(event.text(), at: event.at, of: job))
  }
}
