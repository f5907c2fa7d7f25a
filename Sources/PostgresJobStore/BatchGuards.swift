import JobModel
import JobStoreSupport

/// Statements that abort a `Batch` if what its callers have checked no longer holds. That takes a race between two
/// nodes, so it is rare enough to cost a whole transaction.
enum BatchGuards {
  /// Distinguishes a guard's error from that of other fences.
  static let reason = "a concurrent call took a job id or unique key"

  /// Aborts if another job holds a unique key that a step needs; `nil` if none needs one.
  ///
  /// It must follow the locks on the runners' rows. They exclude every other node that could take these keys, and a
  /// later statement sees all that such a node has committed.
  static func keysAreFree(for steps: [PendingStep]) -> Statement? {
    // One row for each status in which a job can hold the key. A window of 0 stands for jobs of any age.
    var rows: [(step: PendingStep, claim: KeyClaim, status: JobStatus, window: Double)] = []
    for step in steps {
      guard let claim = step.key else { continue }
      for status in JobStatus.allCases where claim.key.states.contains(status) || claim.key.seconds > 0 {
        rows.append((step, claim, status, claim.key.states.contains(status) ? 0 : claim.key.seconds))
      }
    }
    guard !rows.isEmpty else { return nil }
    // The last condition exempts a repeated creation, and a resent step that was already applied.
    return .fence(
      reason,
      unless: """
        SELECT 1 WHERE NOT EXISTS (
          SELECT 1 FROM unnest($1::text[], $2::bigint[], $3::boolean[], $4::text[], $5::text[], $6::bigint[], $7::float8[])
            AS x(id, step, is_new, word, runner, status, seconds),
          LATERAL (
            SELECT 1 FROM hero_jobs AS h WHERE split_part(h.options, ' ', 1) = x.word AND h.options LIKE 'unique=%'
              AND h.status = x.status AND (h.runner || '') = x.runner AND h.id <> x.id
              AND h.created_at > CASE WHEN x.seconds > 0 THEN now() - x.seconds * INTERVAL '1 second'
                ELSE TIMESTAMPTZ '0001-01-01' END
            LIMIT 1) AS holder
          WHERE NOT EXISTS (
            SELECT 1 FROM hero_jobs AS j WHERE \(SQL.lookup("j.id", "x.id")) AND (x.is_new OR j.step = x.step)))
        """,
      [
        .names(rows.map(\.step.id)), .ints(rows.map(\.step.token)), .bools(rows.map(\.step.isCreation)),
        .texts(rows.map(\.claim.key.word)), .names(rows.map(\.claim.runner)), .ints(rows.map(\.status.number)),
        .doubles(rows.map(\.window)),
      ])
  }

  /// Aborts unless every step of each atomic group was applied; `nil` if there is no group.
  static func allApplied(_ steps: [PendingStep]) -> Statement? {
    let steps = steps.filter { $0.group != nil }
    guard !steps.isEmpty else { return nil }
    return .fence(
      reason,
      unless: """
        SELECT 1 FROM unnest($1::text[], $2::bigint[]) AS x(id, step)
        JOIN hero_jobs AS j ON \(SQL.lookup("j.id", "x.id")) AND j.step = x.step HAVING count(*) = $3
        """, [.names(steps.map(\.id)), .ints(steps.map(\.token)), .int(Int64(steps.count))])
  }
}

extension PostgresError {
  /// Whether one of the `BatchGuards` aborted the transaction.
  var isContended: Bool {
    guard case .refused(SQLState.invalidTextRepresentation, let message) = self else { return false }
    return message.contains(BatchGuards.reason)
  }
}
