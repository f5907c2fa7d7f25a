/// A store whose finished jobs can be handed over to another node.
package protocol FinishedJobStore: WholeJobStore {
  /// Counts the finished jobs, including those of removed runners.
  func countFinished() async throws(JobStoreError) -> Int

  /// Returns the milliseconds since each job ended, as retention counts them; 0 for one that is missing or unfinished.
  func ages(ofFinished ids: [JobID]) async throws(JobStoreError) -> [Int]

  func setAges(_ ages: [Int], ofFinished ids: [JobID]) async throws(JobStoreError)
}
