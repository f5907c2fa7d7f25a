import ExactText

/// The filters of `jobs.query` that no store applies, such as a literal in the ids, payloads, errors and
/// parameters of jobs, the node that executed them, or when they ended. It filters one ordinary page, which bounds its work.
package struct JobSearch: Sendable {
  private let needle: [UInt8]
  /// For each prefix of the needle, the length of the longest shorter prefix with which it ends.
  private let borders: [Int]
  private let site: String?
  private let earliestEnd: Timestamp?
  private let scope: JobScope
  /// Whether to keep only the first match of each array or pipeline.
  private let collapses: Bool

  /// The most jobs, and roughly the most bytes, that one call examines.
  private static let pageJobs = 1000
  package static let pageBytes = 2 << 20

  /// - Parameter site: the node or worker that executed the latest attempt.
  package init(text: String?, site: WorkerName?, endedFrom: Timestamp?, collapses: Bool, scope: JobScope) {
    (earliestEnd, self.collapses, self.scope) = (endedFrom, collapses, scope)
    let needle = Array((text ?? "").utf8)
    var borders = [Int](repeating: 0, count: needle.count)
    for index in needle.indices.dropFirst() {
      var length = borders[index - 1]
      while length > 0, needle[index] != needle[length] { length = borders[length - 1] }
      borders[index] = needle[index] == needle[length] ? length + 1 : 0
    }
    (self.needle, self.borders) = (needle, borders)
    self.site = site?.rawValue
  }

  /// Returns the next matches. The page may be empty although more follow.
  package func page(_ query: JobQuery, from lists: JobLists, withUnused: Bool = true) async throws(SupervisorError)
    -> JobListPage
  {
    var wide = query
    // No index serves `minimumAttempts`, so the store could read any number of jobs to apply it.
    (wide.limit, wide.minimumAttempts) = (Self.pageJobs, nil)
    if !needle.isEmpty { wide.parts.formUnion([.payload, .error, .environment]) }
    let page = try await withUnused ? lists.query(wide) : lists.queryUsed(wide)
    let attempts = query.minimumAttempts ?? 0
    guard let site else { return filter(page, limit: query.limit) { $0.attempt >= attempts && matches($0) } }
    let started = page.jobs.filter { $0.attempt >= max(attempts, 1) && matches($0) }
    let found = try await lists.jobs(among: started.map(\.job.id), executedBy: site, in: page.nodes)
    return filter(page, limit: query.limit) { found.contains($0.job.id) }
  }

  private func filter(_ page: JobListPage, limit: Int, where isMatch: (JobRecord) -> Bool)
    -> JobListPage
  {
    var groups: Set<ExactText> = []
    return page.keeping(limit) { record in
      let job = record.job
      guard scope.includes(job), isMatch(record) else { return false }
      guard collapses, job.isNamedAfterContext else { return true }
      return groups.insert(ExactText(job.contextID)).inserted
    }
  }

  private func matches(_ record: JobRecord) -> Bool {
    if let earliestEnd {
      guard record.status.isFinal, let end = record.completedAt, end >= earliestEnd else { return false }
    }
    if needle.isEmpty { return true }
    if case .error(let text)? = record.result, occurs(in: text) { return true }
    if occurs(in: record.job.id.rawValue) || occurs(in: record.job.payload) { return true }
    var variables = record.job.parameters
    if record.run == nil { variables[ScheduledTime.dateVariable] = record.job.environment[ScheduledTime.dateVariable] }
    return variables.contains { occurs(in: "\($0.key)=\($0.value)") }
  }

  private func occurs(in text: String) -> Bool {
    var text = text
    return text.withUTF8 { bytes in
      // Knuth, Morris and Pratt: linear, however much the text repeats itself.
      var (matched, index) = (0, 0)
      while matched < needle.count, index < bytes.count {
        while matched > 0, bytes[index] != needle[matched] { matched = borders[matched - 1] }
        if bytes[index] == needle[matched] { matched += 1 }
        index += 1
      }
      return matched == needle.count
    }
  }
}
