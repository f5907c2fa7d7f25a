import JobModel

extension PostgresJobStore {
  /// The search does not continue behind a job with longer options. That bounds its cost in a dense graph.
  private static var longestFollowedOptions: Int { 1024 }

  package func dependencies(startingAt ids: [JobID], limit: Int) async throws(JobStoreError) -> [JobID: [JobID]] {
    let options = "(SELECT j.options FROM hero_jobs AS j WHERE \(SQL.lookup("j.id", "found.id")) AND \(SQL.status) < 3)"
    // Reverses `JobOptions.encoded`.
    let decoded = """
      CASE WHEN strpos(word, '%') = 0 THEN word ELSE (
        SELECT convert_from(string_agg(COALESCE(decode(part[1], 'hex'), convert_to(part[2], 'UTF8')), '' ORDER BY place), 'UTF8')
        FROM regexp_matches(word, '%(..)|([^%]+)', 'g') WITH ORDINALITY AS parts(part, place))
      END COLLATE "default"
      """
    // The recursion proceeds level by level, and stops at the limit.
    let query = Statement(
      name: "dependencies",
      sql: """
        WITH RECURSIVE found(id) AS (
          SELECT unnest($1::text[])
          UNION
          SELECT \(decoded) FROM found, LATERAL (SELECT \(options) AS options OFFSET 0) AS job,
            unnest(string_to_array(substring(job.options FROM '(?:^| )after=([^ ]*)'), ',')) AS word
          WHERE octet_length(job.options) <= \(Self.longestFollowedOptions)
        ) SELECT found.id, \(options) FROM (SELECT id FROM found LIMIT $2) AS found
        """, parameters: [.names(ids), .int(Int64(limit))])
    let rows = try await pool.read([query], weight: 4)[0].rows
    return Dictionary(rows.map { ($0.name(0), $0.text(1).map { JobOptions(text: $0).after } ?? []) }) { $1 }
  }
}
