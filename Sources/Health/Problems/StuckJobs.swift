import EventLoop

/// Finds the jobs that are still running well after their timeout and lease, among those that this node holds and, with
/// a shared store, those of its runners that another node should hold.
actor StuckJobs: NodeActor, ProblemDetector {
  nonisolated let core: NodeCore
  private var watches: [JobID: Watch] = [:]
  private var nextSearch = ContinuousClock.now

  private struct Watch {
    /// Tells the attempt from others.
    let startedAt: Timestamp?
    /// By this node's clock, and never sooner than `allowance` after it first saw the attempt.
    var due: ContinuousClock.Instant
    var problem: Problem?
  }

  private static var interval: Duration { .seconds(TestDelays.capped(10)) }
  /// For how long a job's report may be late. It covers the time that a new owner grants for one.
  private static var margin: Duration { .seconds(TestDelays.capped(60)) }
  private static var maximumProblems: Int { 20 }

  init(_ core: NodeCore) { self.core = core }

  func problems(in check: ProblemCheck) async -> [Problem] {
    if nextSearch <= .now, await core.store.unavailability() == nil {
      nextSearch = .now + Self.interval
      await search()
    }
    let stuck = watches.values.compactMap(\.problem)
    return Array(stuck.sorted { $0.subject < $1.subject }.prefix(Self.maximumProblems))
  }

  private func search() async {
    var found: [JobID: Watch] = [:]
    for runner in await local.held.runners {
      for record in await runner.runningRecords { found[record.job.id] = watch(record, of: runner) }
    }
    var unread: [(id: JobID, runner: Runner)] = []
    for queue in await local.queues.values where core.store.asShared != nil {
      for (name, ids) in await queue.elsewhere {
        guard let runner = await local.runners[name] else { continue }
        for id in ids where found[id] == nil {
          found[id] = watches[id]
          if watches[id].map({ $0.due <= .now }) ?? true { unread.append((id, runner)) }
        }
      }
    }
    let records = await unread.map(\.id).concurrentMap(on: core.loop) { [core] in
      try? await core.store.record($0)
    }
    for case (let (id, runner), let record?) in zip(unread, records) {
      found[id] = record.status == .running ? watch(record, of: runner) : nil
    }
    watches = found
  }

  private func watch(_ record: JobRecord, of runner: Runner) -> Watch {
    let job = record.job
    let ran = record.startedAt?.duration(to: core.store.time.now) ?? .zero
    guard var known = watches[job.id], known.startedAt == record.startedAt else {
      // A later change of the runner's default does not apply to this attempt.
      let timeout = runner.assumeIsolated { $0.timeoutSeconds(of: job) }
      let left = timeout > 0 ? max(.seconds(timeout) - ran, .zero) : .seconds(Int32.max)
      return Watch(startedAt: record.startedAt, due: .now + left + allowance(for: record))
    }
    guard known.due <= .now, known.problem == nil else { return known }
    let place = record.lease.map { " on \($0.role) \($0.worker)" } ?? ""
    known.problem = Problem(
      .jobStuck, subject: job.id.rawValue, runner: job.runner,
      cause: "it is still running\(place), well after its timeout", remedy: "end it with `job stop`")
    return known
  }

  private func allowance(for record: JobRecord) -> Duration {
    let settings = local.execution.settings
    let transfers = record.job.features.contains(.files) ? settings.uploadTime : .zero
    return .seconds(record.lease?.seconds ?? 0) + settings.killGrace + transfers + Self.margin
  }
}
