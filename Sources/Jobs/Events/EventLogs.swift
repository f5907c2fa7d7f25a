import Cluster
import EventLoop

/// Reads the events of the cluster. Each node has a log, and a cursor holds a position in each, so a client can resume on
/// any node without gaps or duplicates.
package actor EventLogs: NodeActor {
  package nonisolated let core: NodeCore
  private nonisolated let router: Router
  private nonisolated let routing: any JobRouting
  /// The long polls for events, shared among the callers that wait for the same ones.
  nonisolated let watches: EventWatches

  package init(_ core: NodeCore, _ router: Router, _ routing: any JobRouting) {
    self.core = core
    self.router = router
    self.routing = routing
    watches = EventWatches(on: core.loop)
  }

  /// Returns the matching events after a cursor, long-polling if there are none yet.
  /// - Parameters:
  ///   - cursor: from an earlier page; `nil` for the latest events.
  ///   - limit: the maximum number of log entries to read per node.
  ///   - time: how long to wait for an event, if there is none yet.
  /// - Throws: `invalidCursor`.
  package func events(
    after cursor: String?, _ filter: EventFilter, limit: Int, waiting time: Duration
  ) async throws(SupervisorError) -> EventPage {
    let deadline = ContinuousClock.now + time
    var request = LogRequest(node: node, place: .end, filter: filter, limit: limit, waitMilliseconds: 0)
    var page = await read(request, try ClusterCursor(cursor), isFirstPage: cursor == nil)
    // If the cursor has no position for some node, that node's log is read from the cursor's start time. Callers with
    // equal requests share one long poll (`EventWatches`), so put that time into the request: this caller must not
    // share the poll of a cursor with another start time.
    if let start = page.positions.start, !([node] + view.ownership.peers).allSatisfy({ page.positions[$0] != nil }) {
      request.place = .since(start)
    }
    while page.events.isEmpty, page.oldest == nil, !Task.isCancelled {
      let remaining = ContinuousClock.now.duration(to: deadline)
      guard remaining > .zero,
        let update = await watches.next(
          request, after: page.positions, within: remaining, search: { await self.pollAllLogs($0, $1) })
      else { break }
      page = page.followed(by: update)
    }
    return page
  }

  /// Where to read the log of a node.
  private func place(of node: NodeName, _ positions: ClusterCursor, isFirstPage: Bool) -> LogPlace {
    if let text = positions[node], let position = Int64(text) { return .after(position) }
    // The cursor has no position for this node, which was unreachable or not yet a member when the cursor was created.
    // Read everything that it has logged since then.
    if !isFirstPage, let start = positions.start { return .since(start) }
    return .end
  }

  /// Reads all logs.
  private func read(_ request: LogRequest, _ positions: ClusterCursor, isFirstPage: Bool) async -> EventPage {
    let (present, absent) = ([node] + view.ownership.peers, view.ownership.absent)
    var positions = positions
    if positions.start == nil { positions.start = core.store.time.now }
    // Each pair is the node to ask and the node whose log it reads.
    var requests = present.map { ($0, $0) }
    // This node may be able to read the logs of the nodes that are gone.
    requests += absent.filter { routing.reader(of: $0) == node }.map { (node, $0) }
    var events: [LoggedEvent] = []
    var missing = absent.filter { routing.reader(of: $0) != node }
    do {
      requests += try await formerMembers(besides: present + absent, &positions).map { (node, $0) }
    } catch {
      missing = Array(Set(positions.nodes).subtracting(present + absent))
    }
    if !routing.storeHasAllJobs { missing += await lostLogs(besides: present + absent, &positions) }
    var (oldest, isTruncated) = (positions, false)
    let asked = requests.map { reader, node in
      var part = request
      part.node = node
      part.place = place(of: node, positions, isFirstPage: isFirstPage)
      return (reader, part)
    }.sorted { $0.1.node < $1.1.node }
    let pages = await asked.concurrentMap { await self.read($0.1, at: $0.0) }
    for (node, page) in zip(asked.map(\.1.node), pages) {
      guard let page else {
        missing.append(node)
        continue
      }
      events += page.events
      positions[node] = "\(page.last)"
      if let first = page.oldest { (oldest[node], isTruncated) = ("\(first)", true) }
    }
    events = events.enumerated().sorted { ($0.element.event.at, $0.offset) < ($1.element.event.at, $1.offset) }
      .map(\.element)
    return EventPage(
      events: events, positions: positions, missing: missing.sorted(), oldest: isTruncated ? oldest.text : nil)
  }

  /// Returns the nodes that are no longer members, but have unread events in a shared store. Removes from the cursor
  /// those whose logs were read to the end and have expired since, so that it does not grow with each replaced node.
  private func formerMembers(
    besides members: [NodeName], _ positions: inout ClusterCursor
  ) async throws(JobStoreError) -> [NodeName] {
    guard let store = core.store.asShared else { return [] }
    var unread: [NodeName] = []
    var ends = try await store.logEnds()
    // A position in a log that does not exist is from another store. Reading there expires the cursor.
    for node in positions.nodes where ends[node] == nil { ends[node] = LogEnd(position: 0, isEmpty: true) }
    for (node, end) in ends where !members.contains(node) {
      let isRead = positions[node] == nil ? end.isEmpty : positions.position(in: node) == end.position
      if !isRead { unread.append(node) } else if end.isEmpty { positions[node] = nil }
    }
    return unread
  }

  /// Returns the cursor's nodes that are no longer members and took unread events with them. A decommissioned node is
  /// removed from the cursor, and so reported once; a forgotten one may still return.
  private func lostLogs(besides members: [NodeName], _ positions: inout ClusterCursor) async -> [NodeName] {
    var lost: [NodeName] = []
    for node in Set(positions.nodes).subtracting(members) {
      let departure = await view.cluster?.departure(of: node)
      if departure?.logEnd != positions.position(in: node) { lost.append(node) }
      if departure?.isDecommissioned == true { positions[node] = nil }
    }
    return lost
  }

  /// Asks `reader` for a page of a log. If that fails and the store is shared, reads it on this node.
  private func read(_ request: LogRequest, at reader: NodeName) async -> LogPage? {
    if let page = try? await router.ask(
      reader, within: .seconds(5), "events", { try await $0.call(Calls.log, request) })
    {
      return page
    }
    let substitute = routing.reader(of: reader)
    return substitute == reader ? nil : await read(request, at: substitute)
  }

  /// The timeout of one long poll for a node's events.
  private static let pollTimeout = Duration.seconds(30)

  /// Long-polls one node. A failed call is repeated, because a node can restart without a change of membership.
  /// - Returns: `nil` after `pollTimeout`, and no earlier: the first poll that returns ends those of all other nodes.
  private func poll(_ request: LogRequest) async -> LogPage? {
    let (deadline, limit) = (ContinuousClock.now + Self.pollTimeout, Self.pollTimeout + ClusterSystem.defaultLimit)
    repeat {
      let page = try? await router.ask(request.node, within: limit, "events") { try await $0.call(Calls.log, request) }
      if let page { return page }
    } while (try? await core.loop.sleep(for: .seconds(1))) != nil && ContinuousClock.now < deadline
    return nil
  }

  /// Long-polls all nodes for events after `start`, and returns the first response.
  /// - Returns: `nil` if membership changed or a log was truncated; the caller must then read all logs again.
  private func pollAllLogs(_ request: LogRequest, _ start: ClusterCursor) async -> EventWatches.Update? {
    let peers = view.ownership.peers
    return await withTaskGroup(of: EventWatches.Update?.self) { group in
      group.addTask {
        await self.view.peerChange(from: peers)
        return nil
      }
      for node in [node] + peers {
        var part = request
        (part.node, part.waitMilliseconds) = (node, Int(Self.pollTimeout / .milliseconds(1)))
        part.place = place(of: node, start, isFirstPage: false)
        let asked = part
        group.addTask {
          guard let page = await self.poll(asked) else {
            return EventWatches.Update(node: node, events: [], positions: start)
          }
          if page.oldest != nil { return nil }
          var positions = start
          positions[node] = "\(page.last)"
          return EventWatches.Update(node: node, events: page.events, positions: positions)
        }
      }
      let first = await group.next()!
      group.cancelAll()
      return first
    }
  }
}
