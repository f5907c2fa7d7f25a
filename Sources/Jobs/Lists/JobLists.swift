import Cluster
import EventLoop

/// Lists the jobs of the whole cluster: pages of all nodes, merged by the time of creation, newest first.
package actor JobLists: NodeActor {
  package nonisolated let core: NodeCore
  nonisolated let router: Router
  nonisolated let routing: any JobRouting

  package init(_ core: NodeCore, _ router: Router, _ routing: any JobRouting) {
    self.core = core
    self.router = router
    self.routing = routing
  }

  /// Jobs that match, newest first.
  /// - Parameter nodes: the nodes to query, all of which must respond, so that later pages cover the same nodes as the
  ///   first. `nil` accepts whichever nodes respond.
  /// - Throws: `nodeNotReached` if one of `nodes` is unreachable.
  package func query(_ query: JobQuery, of nodes: [NodeName]? = nil) async throws(SupervisorError) -> JobListPage {
    if routing.storeHasAllJobs {
      let page = try await router.ask(node, "jobs") { try await $0.call(Calls.query, query) }
      return JobListPage(
        jobs: page.jobs, unreachable: [], nodes: [node], positions: .ofStore(page.positions, end: page.positions.last),
        isLast: page.isLast)
    }
    var cursor = try JobListCursor(query.cursor)
    // Read the live and the absent members together, before any suspension. A node that returns during the query was
    // not asked, so it must still be reported as unreachable.
    let members = nodes ?? [node] + view.ownership.peers
    var unreachable = nodes == nil ? view.ownership.absent : []
    cursor.cover(members + unreachable)
    let start = await accountingForMoves(cursor, query, at: members)
    let answers = await members.concurrentMap { node in
      var part = query
      part.cursor = start[node]
      // Split the caller's byte budget among the nodes.
      part.maximumBytes /= members.count
      return await Result.of { [part] () async throws(SupervisorError) in
        try await self.router.ask(node, within: .seconds(5), "jobs") { try await $0.call(Calls.query, part) }
      }
    }
    var pages: [NodeName: JobPage] = [:]
    for (node, answer) in zip(members, answers) {
      switch answer {
      case .success(let page): pages[node] = page
      case .failure(let error):
        if nodes != nil { throw error }
        unreachable.append(node)
      }
    }
    return Self.merge(
      pages, query, from: start, nodes: members.filter { !unreachable.contains($0) },
      unreachable: unreachable.sorted())
  }

  /// Like `query`, without the unused members of arrays. A page is empty only if it is the last.
  package func queryUsed(_ query: JobQuery, of nodes: [NodeName]? = nil) async throws(SupervisorError) -> JobListPage {
    var page = try await self.query(query, of: nodes)
    guard page.jobs.contains(where: \.isUnused) else { return page }
    var wide = query
    wide.limit = query.limit + Branch.ItemSource.maximumItems
    repeat {
      page = try await self.query(wide, of: nodes).keeping(query.limit) { !$0.isUnused }
      wide.cursor = page.next
    } while page.jobs.isEmpty && wide.cursor != nil
    page.omitsUnused = true
    return page
  }

  /// Adjusts a cursor for jobs of its last millisecond that have changed stores since it was issued.
  private func accountingForMoves(_ start: JobListCursor, _ query: JobQuery, at members: [NodeName]) async
    -> JobListCursor
  {
    guard let time = start.time, start.listedCount > 0 else { return start }
    var ties = query
    (ties.createdFrom, ties.createdBefore) = (time, Timestamp(milliseconds: time.milliseconds + 1))
    (ties.cursor, ties.parts, ties.limit, ties.maximumBytes) = (nil, [], start.listedCount + 2, 4 << 20)
    let pages = await members.concurrentMap { [ties] node in
      try? await self.router.ask(node, within: .seconds(2), "jobs") { try await $0.call(Calls.query, ties) }
    }
    var cursor = start
    for case (let node, let page?) in zip(members, pages) { cursor.rewind(node, in: page) }
    return cursor
  }

  /// Merges the nodes' pages into one, newest first. Stops when it exhausts the page of a node that has more jobs,
  /// because those may be newer than the other nodes' remaining jobs.
  private static func merge(
    _ pages: [NodeName: JobPage], _ query: JobQuery, from start: JobListCursor, nodes: [NodeName],
    unreachable: [NodeName]
  ) -> JobListPage {
    var position = start
    var positions: [JobListCursor] = []
    var indices = pages.mapValues { _ in 0 }
    var jobs: [JobRecord] = []
    var seen: Set<JobID> = []
    var bytes = 0
    func isOlder(_ a: NodeName, _ b: NodeName) -> Bool {
      let (first, second) = (pages[a]!.jobs[indices[a]!], pages[b]!.jobs[indices[b]!])
      return first.createdAt == second.createdAt ? a > b : first.createdAt < second.createdAt
    }
    while jobs.count < query.limit, bytes <= query.maximumBytes || jobs.isEmpty {
      let nodesWithJobs = indices.keys.filter { indices[$0]! < pages[$0]!.jobs.count }
      guard let next = nodesWithJobs.max(by: isOlder), let page = pages[next] else { break }
      let index = indices[next]!
      let record = page.jobs[index]
      indices[next] = index + 1
      let wasListed = start.hasListed(record)
      // Each job that the cursor remembers takes up to 28 bytes of the response.
      position.pass(record, at: page.positions[index], of: next, among: nodes, capacity: query.maximumBytes / 32)
      let isAtEnd = index + 1 == page.jobs.count
      // A job that is being transferred may be in the stores of both the giver and the receiver for a moment.
      if !wasListed, seen.insert(record.job.id).inserted {
        jobs.append(record)
        positions.append(position)
        bytes += record.approximateBytes
      } else if !positions.isEmpty {
        positions[positions.count - 1] = position
      }
      if isAtEnd, !page.isLast { break }
    }
    return JobListPage(
      jobs: jobs, unreachable: unreachable, nodes: nodes, positions: .ofCluster(positions, end: position),
      isLast: pages.allSatisfy { $0.value.isLast && indices[$0.key] == $0.value.jobs.count })
  }
}
