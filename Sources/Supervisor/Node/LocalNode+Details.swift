import Cluster
import EventLoop
import ExactText
import Gossip

// Queries about the history of jobs and about why a job is waiting.

/// A job with all that is known of it.
public struct JobDetails: Hashable, Sendable {
  /// The job and its current state.
  public let record: JobRecord
  /// Its events, oldest first.
  public let history: [JobEvent]
  /// The node that has it.
  public let node: NodeName
  /// Why it is not running, in words; `nil` when it is, or has ended.
  public let waiting: String?
}

/// A request for a page of a node's event log.
public struct LogRequest: Hashable, Sendable {
  /// Whose log to read. With a shared store, any node can read the logs of nodes that are gone.
  public var node: NodeName
  /// Where to start reading.
  public var place: LogPlace
  /// Selects the events to return.
  public var filter: EventFilter
  /// The maximum number of steps to read; one step may have several events.
  public var limit: Int
  /// For how long to wait for an event that matches, in milliseconds.
  public var patience: Int
}

/// Selects job events. A `nil` field matches all.
public struct EventFilter: Hashable, Sendable {
  /// Matches events of any of these kinds.
  public var kinds: Set<JobEvent.Kind>?
  /// Matches the events of this job.
  public var job: JobID?
  /// Matches the jobs of any of these runners.
  public var runners: Set<RunnerName>?
  /// Matches the jobs of this caller, compared by bytes.
  public var callerID: String?

  /// Creates a filter that matches every event.
  public init() {}

  /// Returns whether an event satisfies every field that is set.
  public func matches(_ event: LoggedEvent) -> Bool {
    kinds?.contains(event.event.kind) ?? true && job.map { $0 == event.job } ?? true
      && runners?.contains(event.runner) ?? true && callerID.map { $0.isExactly(event.callerID) } ?? true
  }
}

extension LogPage {
  /// Keeps only the matching events; a store returns all events of a step if any of them matches.
  func only(_ filter: EventFilter) -> LogPage {
    LogPage(events: events.filter(filter.matches), last: last, isFull: isFull, oldest: oldest)
  }
}

extension LocalNode {
  func details(_ id: JobID, of scope: JobScope) async throws(SupervisorError) -> JobDetails {
    let record = try await record(id)
    try scope.check(record.job)
    let history = try await storing(await context.store.history(id))
    return JobDetails(
      record: record, history: history, node: context.node, waiting: await reasonForWaiting(record))
  }

  private func reasonForWaiting(_ record: JobRecord) async -> String? {
    let name = record.job.runner
    switch record.status {
    case .created: return "nobody has started it (job.start)"
    case .queued: break
    default: return nil
    }
    guard let runner = runners[name] else {
      guard let owner = view.claim(of: name)?.ownerName else { return "its runner \(name) is not registered" }
      return "it is on its way to node \(owner), which owns runner \(name)"
    }
    if let reason = await context.gate.reason(of: runner.queue.name) {
      return "queue \(runner.queue.name) is on hold: \(reason)"
    }
    guard await runner.state == .running else { return "runner \(name) is stopped" }
    if context.overrides[name].isPaused { return "runner \(name) is paused" }
    if let other = await runner.queue.misplaced.min(), let settings = runners[other]?.settings {
      return "runner \(other) requires what this node does not have: \(settings.nodes.text)"
    }
    let missing = await context.dependencies.missing(for: record.job.id)
    if !missing.isEmpty { return "after \(missing.map(\.rawValue).joined(separator: ", "))" }
    if let time = await runner.queue.time(of: record.job.id) {
      return "\(record.attempt == 0 ? "until" : "for its next attempt, until") \(time)"
    }
    if runner.settings.workers == .remote, await !runner.queue.hasFetcher(of: name), await runner.running.isEmpty {
      return "no worker asks for jobs of runner \(name), which has \"workers\": \"remote\""
    }
    switch await runner.queue.aside(record.job.id) {
    case .named(let key):
      let limit = record.job.options?.limit
      let most = limit?.rate.map { ", \($0.starts) starts in \($0.seconds) s" } ?? ""
      return "behind others with the key \(key.rawValue), \(limit?.concurrency ?? 1) at a time\(most)"
    case .caller:
      let most = context.settings.maxRunningPerCaller ?? 1
      return "behind others of its caller_id, \(most) at a time in a queue (jobs.max_running_per_caller)"
    case nil: break
    }
    let count = await runner.queue.count(before: record) ?? 0
    var limit = "\(runner.settings.concurrency) at a time"
    if let rate = runner.settings.rate { limit += ", \(rate.starts) starts in \(rate.seconds) s" }
    let orMore = count == JobQueue.farthest ? " or more" : ""
    if count > 0 { return "behind \(count)\(orMore) of queue \(runner.queue.name), \(limit)" }
    return "next in queue \(runner.queue.name), \(limit)"
  }

  /// Requeues a finished job, and transfers it if another node owns its runner.
  func retry(_ id: JobID, of scope: JobScope) async throws(SupervisorError) {
    guard !isDraining else { throw .draining }
    let job = try await record(id).job
    try scope.check(job)
    if let runner = runners[job.runner] { return try await runner.retry(id) }
    guard context.shared == nil, let claim = view.claim(of: job.runner) else { throw .runnerNotFound(job.runner) }
    let entry = RegisteredRunner(
      name: job.runner, queue: claim.queueName, isStopped: claim.state == .stopped, epoch: claim.epoch,
      newOwner: claim.ownerName)
    // Save the runner first: after a crash in between, recovery would fail a waiting job whose runner is unknown.
    if departed[job.runner] == nil {
      try await storing(await context.store.save(entry))
    }
    _ = try await storing(await context.store.transition(id, .retry(at: .now)))
    guard departed[job.runner] == nil else { return transferChanged() }
    depart(entry, runner: nil, isRecorded: true)
  }

  /// A part of a log. Waits for an event that matches, if there is none yet.
  func log(_ request: LogRequest) async throws(SupervisorError) -> LogPage {
    let deadline = ContinuousClock.now + .milliseconds(request.patience)
    var place = request.place
    while true {
      let signal = context.store.logSignal
      let seen = signal.count
      let from = place
      let page = try await storing(
        await context.store.log(of: request.node, from: from, limit: request.limit, matching: request.filter)
      ).only(request.filter)
      let rest = ContinuousClock.now.duration(to: deadline)
      if !page.events.isEmpty || page.oldest != nil || rest <= .zero && !page.isFull || Task.isCancelled {
        return page
      }
      place = .after(page.last)
      if !page.isFull { await signal.wait(after: seen, atMost: rest) }
    }
  }
}
