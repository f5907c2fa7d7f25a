import JobModel

// Webhook checkpoints. A checkpoint only advances, so two senders for one log repeat messages but lose none.

extension PostgresJobStore {
  package func claimWebhooks(_ names: [String], known: [String: Int64]) async throws(JobStoreError)
    -> [WebhookCheckpoint]
  {
    let own: [Parameter] = [.text(options.node.rawValue), .texts(names)]
    let drop = Statement(sql: "DELETE FROM hero_webhooks WHERE node = $1 AND webhook <> ALL($2)", parameters: own)
    // A known position beyond the end is from another store.
    let claim = Statement(
      sql: """
        INSERT INTO hero_webhooks (node, webhook, position, session)
        SELECT $1, x.webhook, COALESCE(CASE WHEN x.known <= log.last THEN x.known END, w.position, log.last), $4
        FROM (SELECT \(Self.logEnd(of: "$1")) AS last) AS log, unnest($2::text[], $3::bigint[]) AS x(webhook, known)
        LEFT JOIN hero_webhooks AS w ON w.node = $1 AND w.webhook = x.webhook
        \(Self.advancing), session = excluded.session RETURNING webhook, node, position
        """, parameters: own + [.ints(names.map { known[$0] }), .int(session)])
    return Self.checkpoints(try await committer.write([.localCommit, drop, claim])[2])
  }

  package func adoptWebhooks(_ names: [String]) async throws(JobStoreError) -> [WebhookCheckpoint] {
    let isAvailable = """
      w.webhook = ANY($1) AND w.node <> $3 AND w.position < \(Self.logEnd(of: "w.node"))
      AND EXISTS (SELECT 1 FROM hero_nodes WHERE session = $2 AND NOT is_over)
      AND NOT EXISTS (SELECT 1 FROM hero_nodes AS n
        WHERE NOT n.is_over AND n.session <> $2 AND (n.name = w.node OR n.session = w.session))
      """
    let parameters: [Parameter] = [.texts(names), .int(session), .text(options.node.rawValue)]
    let query = Statement(
      sql: "SELECT webhook, node, position, session FROM hero_webhooks AS w WHERE \(isAvailable)",
      parameters: parameters)
    let found = try await pool.read([query])[0]
    if found.rows.allSatisfy({ $0.int(3) == session }) { return Self.checkpoints(found) }
    // The lock makes the second of two adopters see the first one's claim.
    let lock = Statement(sql: "SELECT 1 FROM hero_store WHERE id = 1 FOR UPDATE")
    let adopt = Statement(
      sql: "UPDATE hero_webhooks AS w SET session = $2 WHERE \(isAvailable) RETURNING webhook, node, position",
      parameters: parameters)
    return Self.checkpoints(try await committer.write([.localCommit, lock, adopt])[2])
  }

  package func advanceWebhooks(_ checkpoints: [WebhookCheckpoint]) async throws(JobStoreError) {
    _ = try await committer.write([.localCommit, Self.advance(checkpoints)])
  }

  /// Adds checkpoints that any node with the webhook may continue from. Stored ones do not move back.
  package func importWebhookCheckpoints(_ checkpoints: [WebhookCheckpoint]) async throws(JobStoreError) {
    _ = try await committer.write([Self.advance(checkpoints)])
  }

  /// The checkpoints of all nodes.
  package func webhookCheckpoints() async throws(JobStoreError) -> [WebhookCheckpoint] {
    let query = Statement(sql: "SELECT webhook, node, position FROM hero_webhooks ORDER BY node, webhook")
    return Self.checkpoints(try await pool.read([query])[0])
  }

  private static let advancing =
    "ON CONFLICT (node, webhook) DO UPDATE SET position = GREATEST(hero_webhooks.position, excluded.position)"

  private static func advance(_ checkpoints: [WebhookCheckpoint]) -> Statement {
    Statement(
      sql: """
        INSERT INTO hero_webhooks (node, webhook, position, session)
        SELECT x.*, 0 FROM unnest($1::text[], $2::text[], $3::bigint[]) AS x(node, webhook, seq) ORDER BY node, webhook
        \(advancing)
        """,
      parameters: [
        .names(checkpoints.map(\.node)), .texts(checkpoints.map { $0.webhook }), .ints(checkpoints.map { $0.position }),
      ])
  }

  private static func logEnd(of node: String) -> String {
    """
    GREATEST((SELECT max(seq) FROM hero_log WHERE node = \(node)),
      (SELECT seq FROM hero_log_pruned WHERE node = \(node)), 0)
    """
  }

  private static func checkpoints(_ result: QueryResult) -> [WebhookCheckpoint] {
    result.rows.map { WebhookCheckpoint(webhook: $0.text(0)!, node: $0.name(1), position: $0.int(2)!) }
  }
}
