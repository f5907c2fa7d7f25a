import EventLoop
import JSONRPC
import Logging
import Supervisor
import SupervisorClient
import Terminal

/// Fetches a runner's jobs over the API, and hands them to a `WorkLoop`.
actor RemoteWorker {
  nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let node: NodeConnection
  private let work: WorkLoop
  private let runner: RunnerName
  private let worker: WorkerName
  private let concurrency: Int
  private let executors: [ExecutorName]
  private let logger: Logger
  /// The jobs that were fetched and are not reported yet.
  private var jobs = 0
  /// Those of them that wait for their turn in a window or to be reported, and take no slot.
  private var held: Set<WorkLease> = []
  private var freeSlots: Int { concurrency - jobs + held.count }
  /// How many times `stop` was called: the first call lets running jobs finish, the second kills them.
  private var stopRequests = 0
  /// Whether a job could not start for lack of resources, which pauses fetching briefly.
  private var lacksResources = false
  /// Cleared once a node has refused `work.fetch` for good, so that the worker ends with its running jobs.
  private var fetchesWithFinish = true
  /// The tasks waiting for a job to end or for a stop request.
  private let changes: Waiters
  /// Set until the key's scopes have decided whether it starts.
  private var confinement: AutomaticConfinement?

  /// The long-poll timeout of `work.fetch`, in seconds. It is short because a stopping worker still waits for the
  /// response, which may contain jobs whose leases it must release.
  private static let pollSeconds = 5
  private static let features = JSON.array(JobFeatures.all.names.map { .string($0) })
  /// The delay before retrying a failed fetch.
  private static var retryDelay: Duration { .seconds(1) }

  init(
    _ node: NodeConnection, _ work: WorkLoop, runner: RunnerName, worker: WorkerName, concurrency: Int,
    executors: [ExecutorName], confinement: AutomaticConfinement?, logger: Logger
  ) {
    self.node = node
    self.work = work
    self.runner = runner
    self.worker = worker
    self.concurrency = concurrency
    self.executors = executors
    self.confinement = confinement
    self.logger = logger
    loop = node.loop
    changes = Waiters(on: node.loop)
  }

  /// Stops fetching jobs. A second call kills the running jobs and releases their leases.
  func stop() {
    stopRequests += 1
    work.assumeIsolated { $0.declineLeases() }
    if stopRequests == 1 { logger.info("worker stopping, waiting for running jobs", metadata: ["jobs": "\(jobs)"]) }
    if stopRequests == 2 {
      Task(executorPreference: loop) { await self.work.interruptLeasedJobs("the worker was stopped", kills: true) }
    }
    changes.resumeAll()
  }

  /// Works until it is stopped and its jobs have ended.
  /// - Returns: a failure if a node refused `work.fetch` with a permanent error.
  func serve() async -> Result<Void, CommandFailure> {
    logger.info(
      "worker ready",
      metadata: [
        "runner": "\(runner)", "worker": "\(worker)", "concurrency": "\(concurrency)",
        "executors": "\(executors.map(\.rawValue).joined(separator: ", "))",
      ])
    var refusal: CommandFailure?
    var (hasWarned, isFirst) = (false, true)
    while stopRequests == 0 {
      if lacksResources {
        await changes.waitUnlessCancelled(while: { stopRequests == 0 }, atMost: Self.retryDelay)
        lacksResources = false
      }
      await changes.wait(while: { freeSlots <= 0 && stopRequests == 0 })
      if stopRequests > 0 { break }
      defer { isFirst = false }
      let requestedAt = ContinuousClock.now
      do throws(ClientError) {
        try await confinement?.start(ifNeededFor: node.client)
        confinement = nil
        // `work.fetch` allows 100 jobs.
        var params = request(for: min(freeSlots, 100))
        params["wait_seconds"] = .int(Int64(Self.pollSeconds))
        begin(try await node.client.call("work.fetch", .object(params)), requestedAt: requestedAt)
        hasWarned = false
      } catch {
        // An unknown runner is a mistake at first. Later it may return, as its cluster restarts.
        guard error.isTransient || !isFirst && error.has(ErrorCode.notFound) else {
          refusal = node.failure(error, calling: "work.fetch")
          fetchesWithFinish = false
          break
        }
        if !hasWarned { logger.warning("cannot fetch jobs, trying again", metadata: ["reason": "\(error)"]) }
        hasWarned = true
        await changes.waitUnlessCancelled(while: { stopRequests == 0 }, atMost: Self.retryDelay)
      }
    }
    await changes.wait(while: { jobs > 0 })
    logger.info("worker stopped")
    return refusal.map { .failure($0) } ?? .success(())
  }

  private func request(for count: Int) -> JSONObject {
    [
      "runner": .string(runner.rawValue), "worker": .string(worker.rawValue),
      "executors": .array(executors.map { .string($0.rawValue) }), "max": .int(Int64(count)),
      "features": Self.features,
    ]
  }

  /// Starts the jobs of a response.
  private func begin(_ response: JSON, requestedAt: ContinuousClock.Instant) {
    let sources = (response.arrayValue ?? []).compactMap { item -> HTTPSource? in
      let source = HTTPSource(item, client: node.client, worker: self)
      if source == nil { logger.error("cannot decode a fetched job; check the versions of node and worker") }
      return source
    }
    for members in sources.windows(by: \.lease) {
      let window = AttemptWindow(count: members.count, on: loop, host(of: members.map(\.lease)))
      jobs += members.count
      held.formUnion(members.dropFirst().map(\.lease))
      for (index, var source) in members.enumerated() {
        source.place = window[index]
        Task(executorPreference: loop) { [source] in await self.execute(source, requestedAt: requestedAt) }
      }
    }
  }

  private func execute(_ source: HTTPSource, requestedAt: ContinuousClock.Instant) async {
    logger.debug("job started", metadata: ["job": "\(source.job.id)"])
    await work.run(source.job, by: source.lease, lasting: source.length, requestedAt: requestedAt, from: source)
    jobs -= 1
    held.remove(source.lease)
    changes.resumeAll()
  }

  func freeSlot(of lease: WorkLease) {
    held.insert(lease)
    changes.resumeAll()
  }

  // MARK: Windows

  private func host(of leases: [WorkLease]) -> AttemptWindow.Host {
    AttemptWindow.Host(
      mayContinue: { [self] in assumeIsolated { $0.stopRequests == 0 } },
      passSlot: { [self] index in
        assumeIsolated {
          $0.held.insert(leases[index - 1])
          $0.held.remove(leases[index])
        }
      },
      deliver: { [self] reports, vacated in
        await deliver(reports.map { LeaseEnd(leases[$0.index], $0.report) }, vacating: vacated.map { leases[$0] })
      })
  }

  /// Sends a window's reports, and fetches the next window if its slot has become free.
  /// - Returns: which reports are recorded.
  private func deliver(_ ends: [LeaseEnd], vacating last: WorkLease?) async -> [Bool] {
    var params: JSONObject = ["reports": .array(ends.map(\.listed))]
    if let last, mayFetch(after: last) {
      var next = request(for: 1)
      next["window"] = .int(Int64(LeaseWindow.maximumJobs))
      params["next"] = .object(next)
    }
    let requestedAt = ContinuousClock.now
    guard let response = try? await node.client.call("work.exchange", .object(params)) else { return [] }
    if let last { held.insert(last) }
    begin(response["jobs"] ?? .null, requestedAt: requestedAt)
    let refused = Set((response["refused"]?.elements ?? []).map { $0[cell: "lease"] })
    return ends.map { end in
      guard refused.isEmpty || !refused.contains(end.lease.text) else { return false }
      if end.report.end.isSuccess { logEnd(of: end.lease.job, isSuccess: true) }
      return true
    }
  }

  private func mayFetch(after lease: WorkLease) -> Bool {
    fetchesWithFinish && stopRequests == 0 && !lacksResources && !held.contains(lease)
  }

  private func logEnd(of job: JobID, isSuccess: Bool) {
    logger.info("job ended", metadata: ["job": "\(job)", "outcome": isSuccess ? "completed" : "failed"])
  }

  // MARK: Reports

  func noteRefusedOutput(of job: JobID, _ error: WorkSourceError) {
    logger.warning("cannot upload job output", metadata: ["job": "\(job)", "reason": "\(error)"])
  }

  /// Calls `work.finish` or `work.release`.
  func deliver(_ report: AttemptReport, of lease: WorkLease) async throws(ClientError) {
    let name = JSON.string(lease.text)
    if let fault = report.startFault, case .aborted(let reason) = report.end {
      logger.error("cannot start a job", metadata: ["job": "\(lease.job)", "reason": "\(report.summary ?? reason)"])
      _ = try await node.client.call(
        "work.finish", ["lease": name, "error": .string(reason), "not_started": .string(fault.rawValue)])
      return
    }
    switch report.end {
    case .fenced, .expired, .detached:
      _ = try await node.client.call("work.release", ["lease": name, "fenced": true])
      logger.warning("a job was killed because its lease was not renewed", metadata: ["job": "\(lease.job)"])
    case .released:
      if case .shortage(let error, _)? = report.obstacle {
        logger.error(
          "cannot start a job, releasing its lease", metadata: ["job": "\(lease.job)", "reason": "\(error)"])
        lacksResources = true
      }
      _ = try await node.client.call("work.release", ["lease": name])
    case .interrupted where stopRequests > 1:
      _ = try await node.client.call("work.release", ["lease": name, "started": true])
    case .interrupted(let reason), .aborted(let reason):
      try await finish(lease, WorkOutcome(.error(reason)), report.usage)
    case .finished(let outcome):
      do throws(ClientError) {
        try await finish(lease, outcome, report.usage, isFinal: report.advice == .neverRetry)
      } catch {
        guard outcome.isSuccess, !error.isTransient, !error.has(ErrorCode.wrongState) else { throw error }
        // The result was rejected, e.g. as too large. Report an error instead, or the job would run again.
        try await finish(lease, WorkOutcome(.error("its result was refused: \(error)")), report.usage)
      }
    }
  }

  /// Reports an outcome, and fetches the next job for its slot in the same call.
  /// - Parameter isFinal: whether the failure must not be retried.
  private func finish(_ lease: WorkLease, _ outcome: WorkOutcome, _ usage: ResourceUsage?, isFinal: Bool = false)
    async throws(ClientError)
  {
    var params = outcome.members(of: lease, usage)
    if isFinal { params["retry"] = false }
    let fetches = !isFinal && mayFetch(after: lease)
    if fetches { params["next"] = .object(request(for: 1)) }
    let requestedAt = ContinuousClock.now
    let response: JSON
    do throws(ClientError) { response = try await node.client.call("work.finish", .object(params)) } catch {
      guard params["output_times"] != nil, !error.isTransient, !error.has(ErrorCode.wrongState) else { throw error }
      // The times may have made the request too large.
      params["output_times"] = Optional.none
      response = try await node.client.call("work.finish", .object(params))
    }
    if fetches { begin(response, requestedAt: requestedAt) }
    logEnd(of: lease.job, isSuccess: outcome.isSuccess)
  }
}
