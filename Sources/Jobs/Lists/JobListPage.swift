/// A page of jobs and the cursor for the next page.
package struct JobListPage: Sendable {
  /// The matching jobs, newest first.
  package let jobs: [JobRecord]
  /// The nodes that could not be queried, and whose jobs are therefore missing.
  package let unreachable: [NodeName]
  /// The nodes that this page and the following pages cover.
  package let nodes: [NodeName]
  let positions: Positions
  let isLast: Bool
  /// Whether it may leave out unused members of arrays.
  package internal(set) var omitsUnused = false

  enum Positions: Sendable {
    /// The cursor after each job and at the end of the page, when one store has all jobs.
    case ofStore([String], end: String?)
    /// The cursor after each job, and the one at the end of the page.
    case ofCluster([JobListCursor], end: JobListCursor)
  }

  /// Returns the cursor that resumes after the first `count` jobs of this page; `nil` if nothing follows.
  package func cursor(after count: Int) -> String? {
    guard count < jobs.count || !isLast else { return nil }
    switch positions {
    case .ofStore(let positions, let end): return count == jobs.count ? end : count == 0 ? nil : positions[count - 1]
    case .ofCluster(let positions, let end): return count == jobs.count ? end.text : positions[count - 1].text
    }
  }

  /// The cursor of the next page; `nil` on the last.
  package var next: String? { cursor(after: jobs.count) }

  /// Returns a page of the first `limit` jobs that match. Its cursor also skips the rejected jobs.
  package func keeping(_ limit: Int, where isMatch: (JobRecord) -> Bool) -> JobListPage {
    let matches = jobs.indices.filter { isMatch(jobs[$0]) }
    let kept = matches.prefix(limit)
    let cut = matches.count > limit ? matches[limit] - 1 : nil
    let remaining: Positions =
      switch positions {
      case .ofStore(let all, let end): .ofStore(kept.map { all[$0] }, end: cut.map { all[$0] } ?? end)
      case .ofCluster(let all, let end): .ofCluster(kept.map { all[$0] }, end: cut.map { all[$0] } ?? end)
      }
    return JobListPage(
      jobs: kept.map { jobs[$0] }, unreachable: unreachable, nodes: nodes, positions: remaining,
      isLast: isLast && cut == nil, omitsUnused: omitsUnused)
  }
}
