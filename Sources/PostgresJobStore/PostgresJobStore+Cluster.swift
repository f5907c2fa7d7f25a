import JobModel

extension PostgresJobStore: ClusterStore {
  package func identify(session: Int64) async throws(JobStoreError) -> (identity: String, hasSession: Bool) {
    let query = Statement(
      sql: "SELECT identity, EXISTS (SELECT 1 FROM hero_nodes WHERE session = $1) FROM hero_store WHERE id = 1",
      parameters: [.int(session)])
    guard let row = try await pool.read([query])[0].first else { throw .unavailable("the table hero_store is empty") }
    return (row.text(0)!, row.bool(1)!)
  }

  /// Returns the cluster addresses of the other nodes, each with the beat of its lease.
  package func peerAddresses() async throws(JobStoreError) -> [String: Int64] {
    let query = Statement(
      sql: "SELECT address, beat FROM hero_nodes WHERE address <> '' AND session <> $1 AND NOT is_over",
      parameters: [.int(session)])
    var beats: [String: Int64] = [:]
    // A dead process may have left a lease with the same address.
    for row in try await pool.read([query])[0].rows { beats[row.text(0)!, default: 0] ^= row.int(1)! }
    return beats
  }

  package func logEnds() async throws(JobStoreError) -> [NodeName: LogEnd] {
    // One index lookup for each node. GROUP BY would read all events.
    let query = Statement(
      name: "log ends",
      sql: """
        WITH RECURSIVE ends AS (
          (SELECT node, seq FROM hero_log ORDER BY node DESC, seq DESC LIMIT 1)
          UNION ALL
          SELECT l.node, l.seq FROM ends,
            LATERAL (SELECT node, seq FROM hero_log WHERE node < ends.node ORDER BY node DESC, seq DESC LIMIT 1) AS l)
        SELECT node, max(seq), bool_and(is_pruned) FROM (
          SELECT node, seq, false AS is_pruned FROM ends UNION ALL SELECT node, seq, true FROM hero_log_pruned) AS logs
        GROUP BY node
        """)
    var ends: [NodeName: LogEnd] = [:]
    for row in try await pool.read([query])[0].rows {
      ends[row.name(0)] = LogEnd(position: row.int(1)!, isEmpty: row.bool(2)!)
    }
    return ends
  }
}
