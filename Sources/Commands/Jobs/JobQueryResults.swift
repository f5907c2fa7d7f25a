import JSONRPC
import Terminal

/// Collects the jobs of one or more `jobs.query` calls, page by page.
struct JobQueryResults {
  private(set) var jobs: [JSON] = []
  /// The members whose jobs are missing from any page.
  private(set) var missing = MissingMembers()
  /// Whether the last query stopped at its limit.
  private(set) var hasMore = false

  /// Throws if the list may lack a job of this array or pipeline.
  func requireAll(of group: String) throws(CommandFailure) {
    let problem = "cannot list all jobs of \(quoted(group))"
    if hasMore { throw .failed("\(problem): its context has more than \(jobs.count) jobs") }
    guard let text = missing.text(one: "try again when it is back", several: "try again when they are back") else {
      return
    }
    throw CommandFailure(message: "\(problem): \(text.dropLast())", status: .unreachable)
  }

  /// Appends the jobs that match `query`, until there are `limit` in all.
  mutating func fetch(_ query: JSONObject, from node: NodeConnection, limit: Int = .max) async throws(CommandFailure) {
    var query = query
    repeat {
      // Ask for at most 1000 jobs per page.
      query["limit"] = .int(Int64(min(limit - jobs.count, 1000)))
      let answer = try await node.answer(to: "jobs.query", .object(query))
      missing.add(answer)
      jobs += answer.result["jobs"]?.elements ?? []
      query["cursor"] = answer.result["next"]
      hasMore = query["cursor"]?.stringValue != nil
    } while hasMore && jobs.count < limit
  }
}
