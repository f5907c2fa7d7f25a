import JobModel

extension PostgresJobStore: RatedStartStore {
  package func keep(_ starts: [RatedStart], refunding refunded: [RatedStart.ID]) async throws(JobStoreError) {
    let insert = Statement(
      name: "add rated starts",
      sql: """
        INSERT INTO hero_rated_starts (queue, number, name, is_key, started_at, expires_at)
        SELECT * FROM unnest($1::text[], $2::bigint[], $3::bytea[], $4::boolean[], $5::timestamptz[], $6::timestamptz[])
        ON CONFLICT DO NOTHING
        """,
      parameters: [
        .names(starts.map(\.id.queue)), .ints(starts.map { $0.id.number }),
        .datas(starts.map { Array($0.subject.name.utf8) }),
        .bools(starts.map { $0.subject.isKey }), .times(starts.map { $0.time.milliseconds }),
        .times(starts.map { $0.expiry.milliseconds }),
      ])
    let refund = Statement(
      sql: "DELETE FROM hero_rated_starts WHERE (queue, number) IN (SELECT * FROM unnest($1::text[], $2::bigint[]))",
      parameters: [.names(refunded.map(\.queue)), .ints(refunded.map { $0.number })])
    // More rows than were added, without waiting for other nodes that do the same.
    let sweep = Statement(
      sql: """
        DELETE FROM hero_rated_starts WHERE (queue, number) IN (
          SELECT queue, number FROM hero_rated_starts WHERE expires_at <= now()
          ORDER BY expires_at LIMIT $1 FOR UPDATE SKIP LOCKED)
        """, parameters: [.int(Int64(starts.count + 100))])
    _ = try await committer.write(refunded.isEmpty ? [insert, sweep] : [insert, refund, sweep])
  }

  package func ratedStarts(of queues: [QueueName], after last: RatedStart.ID?) async throws(JobStoreError)
    -> [RatedStart]
  {
    let query = Statement(
      sql: """
        SELECT queue, number, name, is_key, started_at, expires_at FROM hero_rated_starts
        WHERE queue = ANY($1) AND (queue, number) > ($2, $3) AND expires_at > now()
        ORDER BY queue, number LIMIT \(RatedStart.page)
        """, parameters: [.names(queues), .text(last?.queue.rawValue ?? ""), .int(last?.number ?? -1)])
    return try await pool.read([query])[0].rows.map { row in
      RatedStart(
        id: .init(queue: row.name(0), number: row.int(1)!), subject: .init(row.text(2)!, isKey: row.bool(3)!),
        time: Timestamp(milliseconds: row.time(4)!), expiry: Timestamp(milliseconds: row.time(5)!))
    }
  }
}
