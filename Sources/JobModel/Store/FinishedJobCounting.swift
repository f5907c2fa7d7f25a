/// A store that knows how many finished jobs it has, including those of removed runners.
package protocol FinishedJobCounting: Sendable {
  func countFinished() async throws(JobStoreError) -> Int
}
