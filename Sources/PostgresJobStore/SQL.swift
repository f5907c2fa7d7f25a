import JobStoreSupport

/// SQL fragments that several statements share.
enum SQL {
  /// The database's time, truncated to milliseconds, the precision of the times in the cursors of job listings.
  static let now = "date_trunc('milliseconds', now())"
  /// The first queue position that this transaction may assign, once it has drawn a number from the sequence
  /// `hero_order`. Each number reserves a block of 2^20 positions.
  static let base = "currval('hero_order') * 1048576"

  // A prepared statement keeps its plan while the table grows, and on a small table a scan of a whole index looks as
  // cheap as a lookup. So a prepared statement must leave the planner only one index, and only one way to use it.
  // Statements that cannot do so have no name, and are planned at each use.

  /// The status of job `j`, in a form that no index and no index predicate contains.
  static let status = "abs(j.status)"

  /// Returns a join condition that only an index lookup on `column` can serve. With `=`, the planner could also scan
  /// that whole index as the outer side of the join.
  static func lookup(_ column: String, _ value: String) -> String { "\(column) = ANY(ARRAY[\(value)])" }

  /// The second row of `hero_store` exists once the database has had an unused member of an array.
  static let markUnused = "INSERT INTO hero_store VALUES (2, 'has unused members', 0) ON CONFLICT (id) DO NOTHING"

  /// Returns a scalar subquery on finished jobs that leaves out the unused members of arrays. That takes their rows
  /// besides an index, so it is tried only if there may be any.
  /// - Parameter query: returns the subquery, with the given text added to its condition.
  static func withoutUnused(_ query: (String) -> String) -> String {
    """
    CASE WHEN EXISTS (SELECT 1 FROM hero_store WHERE id = 2) THEN (\(query("AND NOT \(JobColumns.isUnused)")))
    ELSE (\(query(""))) END
    """
  }

  // Placeholders for an event's timestamp and attempt number, which the database fills in. An event's reason never
  // contains these characters (`JobEvent`).
  static let timeMark = "\u{1}"
  static let attemptMark = "\u{2}"

  /// Returns SQL that replaces `timeMark` in event lines with `time`, in milliseconds since 1970.
  static func dated(_ lines: String, _ time: String) -> String {
    let text = "CAST(CAST(extract(epoch FROM \(time)) * 1000 AS BIGINT) AS TEXT)"
    // A subquery that does not refer to the row is evaluated once for the statement.
    return "replace(\(lines), E'\\x01', \(time == now ? "(SELECT \(text))" : text))"
  }

  /// Returns an INSERT that adds one row to `hero_log` for each row of `changed`.
  ///
  /// The caller defines `changed` as a CTE of the changed jobs, with the columns `id`, `runner`, `caller_id`, `at`,
  /// `events` and `options`.
  /// - Parameter node: an SQL expression for the node's name.
  static func logEvents(by node: String) -> String {
    """
    INSERT INTO hero_log (node, seq, at, job, runner, caller_id, events, trace)
    SELECT \(node), nextval('hero_log_order'), at, id, runner, caller_id, events,
      CASE WHEN options LIKE '%trace=%' THEN substring(options FROM 'trace=([-0-9a-f]+)') END FROM changed
    """
  }

  /// SQL for a job's existing history, which if too long loses its oldest times of output, or else its oldest lines.
  static let historySoFar = """
    CASE WHEN octet_length(j.history) <= \(JobColumns.maximumHistory) THEN j.history
    WHEN length(j.history) > \(JobColumns.maximumHistory) AND position(E'\\ntimes\\t' IN j.history) > 0
    THEN regexp_replace(j.history, E'\\ntimes\\t[^\\n]*', '')
    WHEN length(j.history) > \(JobColumns.maximumHistory)
    THEN substr(j.history, \(JobColumns.historyTrim)
      + position(E'\\n' IN substr(j.history, \(JobColumns.historyTrim))))
    ELSE COALESCE(j.history, '') END
    """
}
