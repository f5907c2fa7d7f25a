import EventLoop
import JobModel

/// Makes a queue's delayed jobs ready when they are due, and fails those that miss their start deadline.
actor DeadlineWatcher {
  nonisolated var unownedExecutor: UnownedSerialExecutor { live.loop.asUnownedSerialExecutor() }
  private let live: LiveBacklog
  private let store: any JobStore
  private let dependencies: JobDependencies
  private let ends: JobEndRecorder
  /// How many expired jobs are being failed in the store; `expiryEnds` resumes when that number falls.
  private var expiring = 0
  private let expiryEnds: Waiters
  private let dueAlarm: Alarm<Timestamp>

  init(_ live: LiveBacklog, store: any JobStore, dependencies: JobDependencies, ends: JobEndRecorder) {
    self.live = live
    self.store = store
    self.dependencies = dependencies
    self.ends = ends
    expiryEnds = Waiters(on: live.loop)
    dueAlarm = Alarm(on: live.loop)
  }

  func close() { dueAlarm.clear() }

  /// Waits until fewer than `count` expired jobs remain to be failed.
  func waitForFewer(than count: Int) async { await expiryEnds.waitUnlessCancelled(while: { expiring >= count }) }

  /// Caps each sleep, because the wall clock may jump while a job waits.
  private static var longestSleep: Duration { .seconds(60) }

  func handleDueJobs() {
    guard !live.isClosed else { return }
    let now = store.time.now
    expire(live.backlog.waiting.elapsed(at: now))
    dueAlarm.set(to: live.backlog.waiting.due, delay: { min(now.duration(to: $0), Self.longestSleep) }, live.changed)
  }

  /// Fails jobs that have missed their start deadline and are no longer in the backlog.
  func expire(_ tickets: [Backlog.Ticket]) {
    for ticket in tickets { dependencies.assumeIsolated { $0.forget(ticket.id) } }
    let ids = tickets.filter { live.backlog.has($0.runner) }.map(\.id)
    guard !ids.isEmpty, !live.isClosed else { return }
    expiring += ids.count
    // This may run inside an unrelated client's call. Clear the origin, so that the jobs' histories do not name that
    // client as the one who ended them.
    JobEvent.withoutCaller { _ = Task(executorPreference: live.loop) { await self.failExpired(ids) } }
  }

  private func failExpired(_ ids: [JobID]) async {
    await ends.fail(ids, "it was not started in time (start_before)", .expired)
    expiring -= ids.count
    expiryEnds.resumeAll()
  }
}
