import EventLoop

/// Follows this node's event log for all long polls that wait for it, and wakes only those whose filter matches.
/// A commit thus costs one read of the store, however many different filters wait.
///
/// It delivers no events: a poll that is woken reads the store itself, so a needless wake-up does no harm.
///
///     let watch = await tail.watch(filter)  // before the first read
///     defer { tail.remove(watch) }
///     while readStore().isEmpty { await tail.wait(for: watch, atMost: time) }
package actor EventLogTail {
  private struct Watch {
    enum State {
      case quiet
      /// The poll has to read the store; no event up to this position matches, if that is known.
      case due(quietUpTo: Int64?)
    }
    let signal: ChangeSignal
    var state = State.quiet
  }

  private nonisolated let node: NodeName
  private nonisolated let store: any JobStore
  private nonisolated let retainedEvents: Int
  private nonisolated let tasks: BackgroundTasks
  private nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private var watches: [UInt64: Watch] = [:]
  private var filters = EventFilterIndex()
  /// The waits that end when this node stops hosting a runner.
  private var byRunner: [RunnerName: Set<UInt64>] = [:]
  private var lastWatch: UInt64 = 0
  /// Whether `follow` runs, or was cancelled because the node stops.
  private var isFollowing = false
  /// Up to where the log has been compared with the filters; `nil` while it is not being followed.
  private var position: Int64?
  /// The number of events since all watches were last woken.
  private var unreported = 0

  private static var pageSize: Int { 500 }

  init(node: NodeName, store: any JobStore, retainedEvents: Int, tasks: BackgroundTasks, loop: EventLoop) {
    self.node = node
    self.store = store
    self.retainedEvents = retainedEvents
    self.tasks = tasks
    self.loop = loop
  }

  /// Registers a filter, and returns the number of its watch. Events that are logged from now on wake it.
  package func watch(_ filter: EventFilter) -> UInt64 {
    lastWatch += 1
    watches[lastWatch] = Watch(signal: ChangeSignal(on: loop))
    filters.add(filter, as: lastWatch)
    return lastWatch
  }

  /// Ends a watch. Call it on the loop.
  package nonisolated func remove(_ watch: UInt64) {
    assumeIsolated {
      $0.watches[watch] = nil
      $0.filters.remove(watch)
    }
  }

  /// Waits until a matching event may have been logged since `watch` or the previous `wait` returned, `time` has
  /// passed, or the task is cancelled. The caller must read the log to its end before each call.
  /// - Parameter runner: also ends the wait when it is detached, since its jobs' events then go to another node's log.
  /// - Returns: a position such that no event between the end of that read and it matches; `nil` if none is known.
  @discardableResult
  package func wait(for watch: UInt64, atMost time: Duration, whileHosting runner: RunnerName? = nil) async -> Int64? {
    if !isFollowing {
      isFollowing = true
      tasks.start { await self.follow() }
    }
    if let runner { byRunner[runner, default: []].insert(watch) }
    defer { if let runner { byRunner.remove(watch, at: runner) } }
    let waiting = watches[watch]!
    if case .quiet = waiting.state { await waiting.signal.wait(after: waiting.signal.count, atMost: time) }
    guard case .due(let quietUpTo) = watches[watch]!.state else { return position }
    watches[watch]!.state = .quiet
    return quietUpTo
  }

  /// Ends the waits that last only while this node hosts a runner.
  func noteDetached(_ runner: RunnerName) { for watch in byRunner[runner] ?? [] { wake(watch, quietUpTo: nil) } }

  /// Reads the log as it grows, until a commit finds no watch.
  private func follow() async {
    let signal = store.logSignal
    while !watches.isEmpty, !Task.isCancelled {
      let seen = signal.count
      let page = try? await store.log(
        of: node, from: position.map(LogPlace.after) ?? .end, limit: position == nil ? 1 : Self.pageSize,
        matching: EventFilter())
      compare(page)
      if page?.isFull != true { await signal.wait(after: seen, atMost: page == nil ? .seconds(1) : nil) }
    }
    compare(nil)
    isFollowing = Task.isCancelled
  }

  /// Wakes the watches that a page concerns, and moves `position` to its end.
  /// - Parameter page: `nil` if the log was not read.
  private func compare(_ page: LogPage?) {
    defer { position = page?.last }
    // Events may have been missed, so each poll has to look for itself.
    guard let page, page.oldest == nil, position != nil else { return wakeAll(quietUpTo: nil) }
    for event in page.events {
      for watch in filters.matching(event) { wake(watch, quietUpTo: position) }
    }
    // Let the polls report their progress before retention overtakes their callers' cursors.
    unreported += page.events.count
    if unreported >= retainedEvents / 4 { wakeAll(quietUpTo: page.last) }
  }

  private func wakeAll(quietUpTo: Int64?) {
    unreported = 0
    for watch in Array(watches.keys) { wake(watch, quietUpTo: quietUpTo) }
  }

  private func wake(_ watch: UInt64, quietUpTo: Int64?) {
    guard case .quiet = watches[watch]!.state else { return }
    watches[watch]!.state = .due(quietUpTo: quietUpTo)
    watches[watch]!.signal.signal()
  }
}
