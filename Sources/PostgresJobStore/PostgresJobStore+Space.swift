import JobModel
import JobStoreSupport

extension PostgresJobStore: SizeQueries {
  package static let sizeDialect = SizeDialect(
    length: "pg_column_size", output: "coalesce(pg_column_size(j.stdout), 0) + pg_column_size(j.stderr)",
    finished: "status IN (3, 4, 5)", end: "completed_at", tieBreak: "seq", status: "status + 0",
    time: .init(
      unitsPerMillisecond: 1000, toNumber: { "CAST(extract(epoch FROM \($0)) * 1000000 AS BIGINT)" },
      fromNumber: { "(TIMESTAMPTZ 'epoch' + \($0) * INTERVAL '1 microsecond')" }),
    variable: {
      """
      CASE WHEN position('\($0)'::bytea IN environment) > 0
      THEN substring(encode(environment, 'escape') FROM '"\($0)":"([^"]*)"') END
      """
    }, hasVariable: { "position('\"\($0)\":'::bytea IN environment) > 0" })

  package func space() -> StoreSpace {
    StoreSpace(bytes: sizes.recent(commits: logSignal.count), isFull: committer.isDiskFull)
  }

  package func expire(_ ids: [JobID]) async throws(JobStoreError) -> Int { try await retention.expire(ids) }
}
