import JSONRPC
import Terminal

/// Collects the jobs of one or more `jobs.query` calls, page by page.
struct JobQueryResults {
  private(set) var jobs: [JSON] = []
  /// The members whose jobs are missing from any page.
  private(set) var missing = MissingMembers()
  /// Whether the last query stopped at its limit.
  private(set) var hasMore = false
  private let wantsUnused: Bool

  /// - Parameter withUnused: also lists the unused members of arrays.
  init(withUnused: Bool = false) { wantsUnused = withUnused }

  /// Throws if the list may lack a job of this array or pipeline.
  func requireAll(of group: String) throws(CommandFailure) {
    let problem = "cannot list all jobs of \(quoted(group))"
    if hasMore { throw .failed("\(problem): its context has more than \(jobs.count) jobs") }
    guard let text = missing.text(one: "try again when it is back", several: "try again when they are back") else {
      return
    }
    throw CommandFailure(message: "\(problem): \(text.dropLast())", status: .unreachable)
  }

  /// Appends the jobs that match `query`, until there are `limit` in all. With a list in `status`, it merges a query for
  /// each state by `created_at`.
  mutating func fetch(_ query: JSONObject, from node: NodeConnection, limit: Int = .max) async throws(CommandFailure) {
    guard let states = query["status"]?.arrayValue else { return try await fetchPages(query, from: node, limit: limit) }
    let start = jobs.count
    var (part, isCut) = (query, false)
    for state in states {
      part["status"] = state
      try await fetchPages(part, from: node, limit: limit == .max ? limit : jobs.count + min(limit, .max / 2))
      isCut = isCut || hasMore
    }
    // A job that changes state between two queries is found twice, and last in its later state.
    var seen: Set<JSON> = []
    let merged = jobs[start...].reversed().filter { seen.insert($0["id"] ?? .null).inserted }.reversed()
      .map { (time: $0[cell: "created_at"], job: $0) }.sorted { $0.time > $1.time }.map(\.job)
    hasMore = isCut || start + merged.count > limit
    jobs = Array((jobs[..<start] + merged).prefix(limit))
  }

  private mutating func fetchPages(_ query: JSONObject, from node: NodeConnection, limit: Int)
    async throws(CommandFailure)
  {
    var query = query
    repeat {
      // Ask for at most 1000 jobs per page.
      query["limit"] = .int(Int64(min(limit - jobs.count, 1000)))
      var answer = try await node.answer(to: "jobs.query", .object(query))
      if wantsUnused, answer.result["omits_unused"] == true {
        query["unused"] = true
        answer = try await node.answer(to: "jobs.query", .object(query))
      }
      missing.add(answer)
      jobs += answer.result["jobs"]?.elements ?? []
      query["cursor"] = answer.result["next"]
      hasMore = query["cursor"]?.stringValue != nil
    } while hasMore && jobs.count < limit
  }
}
