import JobModel

extension SQLiteJobStore {
  /// Counts the rows of jobs, without any cache or limit, so that a copy can be checked against the result.
  package func census(of statuses: [JobStatus]) async throws(JobStoreError) -> Int {
    let numbers = statuses.map { "\($0.number)" }.joined(separator: ", ")
    return try await connections.reading { database in
      Int(try database.int("SELECT count(*) FROM jobs WHERE status IN (\(numbers))") ?? 0)
    }
  }
}
