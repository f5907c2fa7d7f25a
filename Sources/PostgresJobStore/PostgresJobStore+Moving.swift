import JobModel

// What a move from SQLite writes besides jobs and records. No node uses the database yet, and each call may be repeated.

extension PostgresJobStore {
  /// Registers runners without a live owner. Of two registrations, the one with the higher epoch stays.
  package func importRunners(_ runners: [RegisteredRunner], of owner: NodeName) async throws(JobStoreError) {
    let insert = Statement(
      sql: """
        INSERT INTO hero_runners AS r (name, seq, queue, is_stopped, epoch, owner, session)
        SELECT x.name, nextval('hero_order'), x.queue, x.is_stopped, x.epoch, $1, 0
        FROM unnest($2::text[], $3::text[], $4::boolean[], $5::bigint[]) AS x(name, queue, is_stopped, epoch)
        ON CONFLICT (name) DO UPDATE SET queue = excluded.queue, is_stopped = excluded.is_stopped,
          epoch = excluded.epoch, owner = excluded.owner
        WHERE r.session = 0 AND r.epoch < excluded.epoch
        """,
      parameters: [
        .text(owner.rawValue), .names(runners.map(\.name)), .names(runners.map(\.queue)),
        .bools(runners.map(\.isStopped)), .ints(runners.map { Int64(clamping: $0.epoch) }),
      ])
    _ = try await committer.write([insert])
  }

  /// Prepares a node's log to continue another store's, so that cursors and the ids of webhook messages stay valid.
  /// - Parameters:
  ///   - pruned: the position after which the retained events begin.
  ///   - end: the last position.
  package func continueLog(of node: NodeName, after pruned: Int64, upTo end: Int64) async throws(JobStoreError) {
    _ = try await committer.write([
      // The lock keeps two nodes from setting the sequence back.
      Statement(sql: "SELECT 1 FROM hero_schema WHERE id = 1 FOR UPDATE"),
      Statement(
        sql: "SELECT CASE WHEN nextval('hero_log_order') <= $1 THEN setval('hero_log_order', $1) END",
        parameters: [.int(end)]),
      Statement(
        sql: "INSERT INTO hero_log_pruned SELECT $1, $2 WHERE $2 > 0 ON CONFLICT (node) DO NOTHING",
        parameters: [.text(node.rawValue), .int(pruned)]),
    ])
  }

  /// Writes a page of a node's log, with its positions and times.
  package func copyLog(_ events: [LoggedEvent], of node: NodeName) async throws(JobStoreError) {
    var rows: [(first: LoggedEvent, text: String)] = []
    for logged in events {
      if rows.last?.first.position != logged.position { rows.append((logged, "")) }
      rows[rows.count - 1].text += logged.event.text()
    }
    let heads = rows.map(\.first)
    let insert = Statement(
      sql: """
        INSERT INTO hero_log (node, seq, at, job, runner, caller_id, events, trace)
        SELECT $1, x.* FROM unnest($2, $3, $4, $5, $6, $7, $8) AS x ON CONFLICT (node, seq) DO NOTHING
        """,
      parameters: [
        .text(node.rawValue), .ints(heads.map { $0.position }), .times(heads.map { $0.event.at.milliseconds }),
        .names(heads.map(\.job)), .names(heads.map(\.runner)), .datas(heads.map { Array($0.callerID.utf8) }),
        .texts(rows.map { $0.text }), .texts(heads.map { $0.trace?.text }),
      ])
    _ = try await committer.write([insert])
  }

  /// Returns how many of these jobs the database has.
  package func census(among ids: Set<JobID>) async throws(JobStoreError) -> Int {
    let query = Statement(sql: "SELECT count(*) FROM hero_jobs WHERE id = ANY($1)", parameters: [.names(ids)])
    return Int(try await pool.read([query])[0].first?.int(0) ?? 0)
  }
}
