import EventLoop
import JobModel

/// Reads a long backlog from the store, a page at a time.
actor BacklogPager {
  nonisolated var unownedExecutor: UnownedSerialExecutor { live.loop.asUnownedSerialExecutor() }
  private let live: LiveBacklog
  private let store: any JobStore
  private let deadlines: DeadlineWatcher
  /// The page read in flight.
  private var pageReading: Task<Void, Never>?

  init(_ live: LiveBacklog, store: any JobStore, deadlines: DeadlineWatcher) {
    self.live = live
    self.store = store
    self.deadlines = deadlines
  }

  func close() { pageReading?.cancel() }

  /// Reads the backlog of a runner from its beginning; returns when the first page is here.
  func read(_ runner: RunnerName) async {
    live.backlog.waiting.restart(runner)
    while live.backlog.waiting.awaitsFirstPage(runner), !live.isClosed, !Task.isCancelled {
      readNextPageIfNeeded()
      await pageReading?.value
    }
  }

  /// Waits for the page that is being read, and returns whether there was one.
  func awaitPage() async -> Bool { await pageReading?.value != nil }

  /// Loads the first pages of runners' backlogs at node startup.
  func take(_ pages: [RunnerName: BacklogPage]) {
    // A read that is under way is superseded, and is begun again afterwards.
    live.backlog.waiting.cancelPages()
    live.backlog.waiting.restart(pages.keys)
    let now = store.time.now
    _ = live.backlog.beginPages(at: now)
    live.backlog.takePages(pages, at: now)
    live.changed()
  }

  /// Reads more of the backlog, if little of it is left in memory.
  func readNextPageIfNeeded() {
    guard pageReading == nil, !live.isClosed, live.inspect({ $0.waiting.wantsMore }) else { return }
    let (queries, limit) = live.backlog.beginPages(at: store.time.now)
    pageReading = Task(executorPreference: live.loop) { await self.read(queries, limit: limit) }
  }

  private func takeNext(_ pages: [RunnerName: BacklogPage]) {
    let expired = live.backlog.takePages(pages, at: store.time.now)
    deadlines.assumeIsolated { $0.expire(expired) }
  }

  private func read(_ queries: [RunnerName: BacklogQuery], limit: Int) async {
    // Any page may have expired jobs, so read none faster than they can be failed.
    await deadlines.waitForFewer(than: JobQueue.page / 2)
    do throws(JobStoreError) {
      let pages = try await store.backlog(queries, limit: limit)
      takeNext(pages)
      live.isUnreadable = false
    } catch {
      live.backlog.waiting.cancelPages()
      await live.pause(after: error)
    }
    pageReading = nil
    live.changed()
  }
}
