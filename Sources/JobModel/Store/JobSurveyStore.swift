/// The reads behind counts and schedule outcomes. They use the indexes of listings and of ids.
package protocol JobSurveyStore: JobStore {
  /// Counts the jobs of each status that match the query's other filters. It may stop at `limit` for each status.
  func count(_ query: JobQuery, statuses: [JobStatus], limit: Int) async throws(JobStoreError) -> [JobStatus: Int]

  /// Returns the runners that have jobs in the store, including removed runners.
  func runnersWithJobs() async throws(JobStoreError) -> [RunnerName]
  /// Returns the earliest time from which, until `end`, no state has more than about `count` jobs; `nil` if any will do.
  func creationTime(skipping count: Int, in statuses: [JobStatus], before end: Timestamp?) async throws(JobStoreError)
    -> Timestamp?

  /// Returns for each prefix the `limit` latest jobs whose id is that prefix and a time, as in `a@2026-11-24T02:00:00Z`.
  /// - Parameter times: the earliest and the latest time, in that format.
  func datedJobs(prefixes: [String], times: (first: String, last: String), limit: Int) async throws(JobStoreError)
    -> [JobSummary]
}
