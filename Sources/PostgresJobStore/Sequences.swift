import JobModel
import Logging

/// Keeps the sequences ahead of the rows that were numbered from them. Logical replication copies only the rows.
enum Sequences {
  /// The highest numbers that this process has seen in use.
  struct Used {
    var event: Int64 = 0
    var position: Int64 = 0
  }

  /// The lock keeps a slower node from setting back a sequence that another has advanced and begun to use.
  private static var lock: Statement { Statement(sql: "SELECT 1 FROM hero_schema WHERE id = 1 FOR UPDATE") }

  /// A `RestoredLog` keeps the positions of another store, and no node extends it.
  private static let isOwnLog = "node NOT LIKE '\(RestoredLog.prefix)%'"

  /// The highest position in any node's log, found with one index lookup per node.
  private static let lastEvent = """
    GREATEST((SELECT max(seq) FROM hero_log_pruned WHERE \(isOwnLog)), (
      SELECT max(position) FROM hero_webhooks WHERE \(isOwnLog)), (
      WITH RECURSIVE ends AS (
        (SELECT node, seq FROM hero_log ORDER BY node DESC, seq DESC LIMIT 1)
        UNION ALL SELECT l.node, l.seq FROM ends, LATERAL (
          SELECT node, seq FROM hero_log WHERE node < ends.node ORDER BY node DESC, seq DESC LIMIT 1) AS l)
      SELECT max(seq) FROM ends WHERE \(isOwnLog)))
    """

  /// The highest block (`SQL.base`) among the runners, the ends of their queues, and the newest job of each status.
  /// Unlike the highest of all jobs, indexes can find it.
  private static let recentBlock = """
    GREATEST((
      SELECT max(GREATEST(r.seq, r.last_arrival >> 20, (
        SELECT queue_order >> 20 FROM hero_jobs WHERE \(Schema.isWaiting(for: "r.name"))
        ORDER BY queue_order DESC LIMIT 1)))
      FROM hero_runners AS r), (
      SELECT max((SELECT seq >> 20 FROM hero_jobs WHERE status + 0 = s ORDER BY created_at DESC, seq DESC LIMIT 1))
      FROM generate_series(0, \(JobStatus.allCases.count - 1)) AS s))
    """

  /// Advances the sequences if they are behind. Call it before the first write to a server.
  static func advance(on connection: PostgresConnection, logger: Logger) async throws(PostgresError) {
    let check = Statement(
      sql: """
        SELECT CASE WHEN event > 0 THEN nextval('hero_log_order') <= event END
          OR CASE WHEN block > 0 THEN nextval('hero_order') <= block END
        FROM (SELECT \(lastEvent) AS event, \(recentBlock) AS block) AS used
        """)
    guard try await connection.run([.begin, .localCommit, check, .commit]).get()[2].first?.bool(0) == true else {
      return
    }
    let highest = Statement(
      sql: """
        SELECT \(lastEvent), GREATEST(\(recentBlock), (SELECT max(GREATEST(seq, queue_order)) >> 20 FROM hero_jobs))
        """)
    let row = try await connection.run([highest], within: .seconds(600)).get()[0].first
    let (event, block) = (row?.int(0) ?? 0, row?.int(1) ?? 0)
    // Running nodes remember the positions of deleted jobs too. Each such block has logged at least one event.
    let raises = [raise("hero_log_order", past: event, by: 1), raise("hero_order", past: block, by: event + 1)]
    _ = try await connection.run([.begin, .localCommit, lock] + raises + [.commit]).get()
    logger.warning("the database's sequences were behind its rows, as after logical replication, and were advanced")
  }

  /// Skips the numbers of lost commits. Queues, webhooks and clients' cursors are past them, and would miss new rows.
  static func skip(_ used: Used, on connection: PostgresConnection, logger: Logger) async throws(PostgresError) {
    guard used.event > 0 else { return }
    // Peers may draw numbers meanwhile.
    let margin: Int64 = 10_000
    let raises = [
      raise("hero_log_order", past: used.event, by: margin), raise("hero_order", past: used.position >> 20, by: margin),
    ]
    guard case .failure(let error) = await connection.run([.begin, .localCommit, lock] + raises + [.commit]) else {
      return
    }
    guard error.state == SQLState.insufficientPrivilege else { throw error }
    logger.warning("cannot check the database's sequences for lost commits", metadata: ["reason": "\(error)"])
  }

  private static func raise(_ sequence: String, past used: Int64, by margin: Int64) -> Statement {
    Statement(
      sql: "SELECT CASE WHEN nextval('\(sequence)') <= $1 THEN setval('\(sequence)', $2) END",
      parameters: [.int(used), .int(used + margin)])
  }
}
