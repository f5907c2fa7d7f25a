import EventLoop

/// Shares one long poll among all callers that wait for the same events: a thousand subscribers cost each node one
/// request, and wake only for events that match their filter.
actor EventWatches {
  /// The result of one long poll.
  struct Update: Sendable {
    /// The node that logged the events.
    let node: NodeName
    /// Empty if the poll timed out.
    let events: [LoggedEvent]
    /// Up to where the logs were read.
    let positions: ClusterCursor
  }

  /// Long-polls the logs of all nodes for events after `start`. Returns `nil` if the membership changed or unread
  /// events were pruned from a log; the waiters must then read all logs again.
  typealias Search = @Sendable (LogRequest, _ start: ClusterCursor) async -> Update?

  /// One long poll and its waiters.
  private struct Watch {
    /// The encoded request: this watch's key in `joinable`.
    let key: [UInt8]
    /// How far the poll has read the logs. It found no matching event between its start and these positions.
    var positions: ClusterCursor
    var waiterCount = 0
    let ended: Waiters
    var isRunning = true
    var update: Update?
    var task: Task<Void, Never>?
  }

  private let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private var watches: [UInt64: Watch] = [:]
  private var lastWatchID: UInt64 = 0
  /// The ID of the latest watch for each request. The key is the encoded request, because `String` would treat two
  /// different Unicode spellings of a `caller_id` filter as equal.
  private var joinable: [[UInt8]: UInt64] = [:]

  init(on loop: EventLoop) { self.loop = loop }

  /// Waits for matching events, joining a running watch where possible.
  /// - Parameters:
  ///   - request: selects the events; callers with equal requests share a watch.
  ///   - positions: how far the caller has read the logs without finding further events.
  ///   - search: the long poll to start if no running watch covers the request.
  /// - Returns: events, some of which the caller may have seen, or none on timeout; `nil` if `search` returned `nil`.
  func next(
    _ request: LogRequest, after positions: ClusterCursor, within time: Duration, search: @escaping Search
  ) async -> Update? {
    let key = request.wireBytes
    // Join only a watch that is not ahead of the caller, which would otherwise miss the events in between.
    let running = joinable[key].flatMap { positions.isAtOrPast(watches[$0]!.positions) ? $0 : nil }
    let watchID = running ?? begin(request, from: positions, key, search)
    watches[watchID]!.waiterCount += 1
    await watches[watchID]!.ended.waitUnlessCancelled(while: { watches[watchID]!.isRunning }, atMost: time)
    watches[watchID]!.waiterCount -= 1
    let watch = watches[watchID]!
    if watch.waiterCount == 0 {
      watch.task?.cancel()
      end(watchID)
      watches[watchID] = nil
    }
    return watch.isRunning ? Update(node: request.node, events: [], positions: watch.positions) : watch.update
  }

  private func begin(
    _ request: LogRequest, from start: ClusterCursor, _ key: [UInt8], _ search: @escaping Search
  ) -> UInt64 {
    lastWatchID += 1
    let watchID = lastWatchID
    watches[watchID] = Watch(key: key, positions: start, ended: Waiters(on: loop))
    // This may replace a watch that is ahead of this caller; that one keeps running for its own waiters.
    joinable[key] = watchID
    watches[watchID]!.task = Task(executorPreference: loop) { await self.run(watchID, request, search) }
    return watchID
  }

  private func run(_ watchID: UInt64, _ request: LogRequest, _ search: Search) async {
    while let start = watches[watchID]?.positions, !Task.isCancelled {
      let update = await search(request, start)
      watches[watchID]?.update = update
      guard let update, update.events.isEmpty else { break }
      watches[watchID]?.positions = update.positions
    }
    end(watchID)
  }

  private func end(_ watchID: UInt64) {
    guard let watch = watches[watchID] else { return }
    watches[watchID]!.isRunning = false
    watch.ended.resumeAll()
    if joinable[watch.key] == watchID { joinable[watch.key] = nil }
  }
}
