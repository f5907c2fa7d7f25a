import EventLoop

/// Finds the runners of this node whose slots have all long been held by jobs that nobody gave a timeout, while other
/// jobs wait. One job that hangs would otherwise hold up its queue for a day in silence.
actor BlockedRunners: NodeActor, ProblemDetector {
  nonisolated let core: NodeCore
  private let reasons: WaitReasons
  private var found: [Problem] = []
  /// The runners of the latest search. A problem needs two in a row, since a job may have just arrived at a free slot.
  private var suspects: Set<String> = []
  private var nextSearch = ContinuousClock.now

  private static var interval: Duration { .seconds(TestDelays.capped(10)) }
  private static var patience: Duration { .seconds(TestDelays.capped(180) * 20) }

  init(_ core: NodeCore, _ reasons: WaitReasons) { (self.core, self.reasons) = (core, reasons) }

  func problems(in check: ProblemCheck) async -> [Problem] {
    guard nextSearch <= .now, await core.store.unavailability() == nil else { return found }
    nextSearch = .now + Self.interval
    let latest = await search()
    let confirmed = suspects.union(check.subjects(of: .runnerBlocked))
    (found, suspects) = (latest.filter { confirmed.contains($0.subject) }, Set(latest.map(\.subject)))
    return found
  }

  private func search() async -> [Problem] {
    var waiting: [Runner] = []
    for runner in await local.runners.values where await !runner.queue.waitingNeeds.isEmpty {
      if await runner.state == .running, !runner.isPaused { waiting.append(runner) }
    }
    var problems: [Problem] = []
    for runners in Dictionary(grouping: waiting, by: \.queue.name).values {
      var blocked: [Problem] = []
      for runner in runners { if let problem = await problem(of: runner) { blocked.append(problem) } }
      // The runners of a queue execute each other's jobs, so one that works suffices.
      if blocked.count == runners.count { problems += blocked }
    }
    return problems
  }

  private func problem(of runner: Runner) async -> Problem? {
    let name = runner.name
    guard local.catalog[name].defaultTimeoutSeconds == nil,
      runner.settings.defaultTimeoutSeconds == RunnerSettings.standardTimeoutSeconds,
      let holders = await lastingHolders(of: runner), let first = holders.min(),
      await lacksSlot(runner, holders: holders.count)
    else { return nil }
    let jobs = holders.count == 1 ? "job \(first) has" : "job \(first) and \(holders.count - 1) more have"
    return Problem(
      .runnerBlocked, subject: name.rawValue, runner: name,
      cause: "\(jobs) run for over an hour without a stated timeout, and no slot is left for the jobs that wait",
      remedy: "end a job that hangs with `job stop`; if they need that long, give them a timeout, or run "
        + "`runner set \(name) --default-timeout DURATION`")
  }

  /// Returns the jobs in a runner's slots; `nil` if one of them is recent or has a timeout of its own.
  private func lastingHolders(of runner: Runner) async -> [JobID]? {
    func isLasting(_ record: JobRecord) -> Bool {
      record.job.timeoutSeconds == 0 && record.startedAt?.duration(to: core.store.time.now) ?? .zero > Self.patience
    }
    let own = await runner.runningRecords
    guard own.allSatisfy(isLasting), await runner.running.count == own.count else { return nil }
    let ids = own.map(\.job.id)
    // With a shared store, jobs that began under an earlier owner keep their slots.
    let others = core.store.asShared == nil ? [] : await runner.queue.elsewhere[runner.name]?.subtracting(ids) ?? []
    for id in others {
      guard let record = try? await core.store.record(id), record.status == .running, isLasting(record) else {
        return nil
      }
    }
    return ids + others
  }

  /// Whether a waiting job could start if one of the running ones ended.
  private func lacksSlot(_ runner: Runner, holders: Int) async -> Bool {
    var isFull = holders >= runner.settings.concurrency
    if !isFull, await runner.queue.hasRoom(for: runner.name) {
      isFull = await runner.workers == .remote ? !runner.queue.hasFetcher(of: runner.name) : runner.lacksCapacity
    }
    guard isFull else { return false }
    for needs in await runner.queue.waitingNeeds where await reasons.obstacle(to: needs, at: runner) == nil {
      return true
    }
    return false
  }
}
