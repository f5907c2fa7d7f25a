import Cluster
import EventLoop

// Lists of jobs of the whole cluster: pages of all nodes, merged by the time of creation, newest first.

extension RunnerRegistry {
  /// A page of jobs and the cursor for the next page.
  public struct Page: Sendable {
    /// The matching jobs, newest first.
    public let jobs: [JobRecord]
    /// The nodes that could not be queried, and whose jobs are therefore missing.
    public let unreachable: [NodeName]
    /// The nodes that this page and the following pages cover.
    public let nodes: [NodeName]
    fileprivate let positions: Positions
    fileprivate let isLast: Bool

    fileprivate enum Positions: Sendable {
      /// The cursor after each job and at the end of the page, when one store has all jobs.
      case ofStore([String], end: String?)
      /// The cursor after each job, and the one at the end of the page.
      case ofCluster([ClusterCursor], end: ClusterCursor)
    }

    /// Returns the cursor that resumes after the first `count` jobs of this page; `nil` if nothing follows.
    public func cursor(after count: Int) -> String? {
      guard count < jobs.count || !isLast else { return nil }
      switch positions {
      case .ofStore(let positions, let end): return count == jobs.count ? end : count == 0 ? nil : positions[count - 1]
      case .ofCluster(let positions, let end): return count == jobs.count ? end.text : positions[count - 1].text
      }
    }

    /// The cursor of the next page; `nil` on the last.
    public var next: String? { cursor(after: jobs.count) }

    /// Returns a page of the first `limit` jobs that match. Its cursor also skips the rejected jobs.
    package func keeping(_ limit: Int, where isMatch: (JobRecord) -> Bool) -> Page {
      let matches = jobs.indices.filter { isMatch(jobs[$0]) }
      let kept = matches.prefix(limit)
      let cut = matches.count > limit ? matches[limit] - 1 : nil
      let remaining: Positions =
        switch positions {
        case .ofStore(let all, let end): .ofStore(kept.map { all[$0] }, end: cut.map { all[$0] } ?? end)
        case .ofCluster(let all, let end): .ofCluster(kept.map { all[$0] }, end: cut.map { all[$0] } ?? end)
        }
      return Page(
        jobs: kept.map { jobs[$0] }, unreachable: unreachable, nodes: nodes, positions: remaining,
        isLast: isLast && cut == nil)
    }
  }

  /// Jobs that match, newest first.
  /// - Parameter nodes: the nodes to query, all of which must respond, so that later pages cover the same nodes as the
  ///   first. `nil` accepts whichever nodes respond.
  /// - Throws: `nodeNotReached` if one of `nodes` is unreachable.
  public func query(_ query: JobQuery, of nodes: [NodeName]? = nil) async throws(SupervisorError) -> Page {
    if routing.storeHasAllJobs {
      let page = try await router.ask(node, "jobs") { try await $0.query(query) }
      return Page(
        jobs: page.jobs, unreachable: [], nodes: [node], positions: .ofStore(page.positions, end: page.positions.last),
        isLast: page.isLast)
    }
    let positions = try ClusterCursor(query.cursor)
    // Read the live and the absent members together, before any suspension. A node that returns during the query was
    // not asked, so it must still be reported as unreachable.
    let members = nodes ?? [node] + view.ownership.peers
    var unreachable = nodes == nil ? view.ownership.absent : []
    let asked = members.filter { !positions.isAtEnd($0) }
    let answers = await asked.concurrentMap { node in
      var part = query
      part.cursor = positions[node]
      if self.view.ownership.members[node.member]?.supports(.partialColumns) == false {
        // Such a node loads only whole columns.
        if part.parts.contains(.payloadStart) { part.parts.insert(.payload) }
        if part.parts.contains(.error) { part.parts.insert(.result) }
      }
      // Split the caller's byte budget among the nodes.
      part.maximumBytes /= asked.count
      return await Result.of { [part] () async throws(SupervisorError) in
        try await self.router.ask(node, within: .seconds(5), "jobs") { try await $0.query(part) }
      }
    }
    var pages: [NodeName: JobPage] = [:]
    for (node, answer) in zip(asked, answers) {
      switch answer {
      case .success(let page): pages[node] = page
      case .failure(let error):
        if nodes != nil { throw error }
        unreachable.append(node)
      }
    }
    return Self.merge(
      pages, query, from: positions, nodes: members.filter { !unreachable.contains($0) },
      unreachable: unreachable.sorted())
  }

  /// Merges the nodes' pages into one, newest first. Stops when it exhausts the page of a node that has more jobs,
  /// because those may be newer than the other nodes' remaining jobs.
  private static func merge(
    _ pages: [NodeName: JobPage], _ query: JobQuery, from start: ClusterCursor, nodes: [NodeName],
    unreachable: [NodeName]
  ) -> Page {
    var position = start
    var positions: [ClusterCursor] = []
    var indices = pages.mapValues { _ in 0 }
    var jobs: [JobRecord] = []
    var seen: Set<JobID> = []
    var bytes = 0
    func isOlder(_ a: NodeName, _ b: NodeName) -> Bool {
      let (first, second) = (pages[a]!.jobs[indices[a]!], pages[b]!.jobs[indices[b]!])
      return first.createdAt == second.createdAt ? a > b : first.createdAt < second.createdAt
    }
    for (node, page) in pages where page.jobs.isEmpty { position.end(node) }
    while jobs.count < query.limit, bytes <= query.maximumBytes || jobs.isEmpty {
      let nodesWithJobs = indices.keys.filter { indices[$0]! < pages[$0]!.jobs.count }
      guard let next = nodesWithJobs.max(by: isOlder), let page = pages[next] else { break }
      let index = indices[next]!
      let record = page.jobs[index]
      indices[next] = index + 1
      position[next] = page.positions[index]
      let isAtEnd = index + 1 == page.jobs.count
      if isAtEnd, page.isLast { position.end(next) }
      // A job that is being transferred may be in the stores of both the giver and the receiver for a moment.
      if seen.insert(record.job.id).inserted {
        jobs.append(record)
        positions.append(position)
        bytes += record.approximateBytes
      } else {
        positions[positions.count - 1] = position
      }
      if isAtEnd, !page.isLast { break }
    }
    return Page(
      jobs: jobs, unreachable: unreachable, nodes: nodes, positions: .ofCluster(positions, end: position),
      isLast: position.isComplete(pages.keys.sorted()))
  }
}
