import EventLoop

// Bulk operations. Jobs are batched by owner. If an owner has lost the runner or is unreachable, its jobs are retried
// individually, as single calls.

extension RunnerRegistry {
  /// The limits of one batch: the number of jobs and their payload bytes.
  private static var jobsAtOnce: Int { 1000 }
  private static var bytesAtOnce: Int { 4 << 20 }
  /// The maximum number of concurrent single calls.
  private static var callsAtOnce: Int { 256 }

  /// The operation to apply to each job.
  private enum Step { case create, createAndStart, start }

  /// Creates jobs and, if `starts` is set, enqueues them in order.
  /// - Returns: one entry per job: its error, or `nil` on success.
  public func submit(_ jobs: [Job], starts: Bool) async -> [SupervisorError?] {
    await carryOut(starts ? .createAndStart : .create, with: jobs)
  }

  private func carryOut(_ step: Step, with jobs: [Job]) async -> [SupervisorError?] {
    var errors = [SupervisorError?](repeating: nil, count: jobs.count)
    var places: [NodeName: [Int]] = [:]
    var rest: [Int] = []
    let hopeless = step == .start ? [] : await waitingForEver(jobs)
    for (place, job) in jobs.enumerated() {
      if hopeless.contains(job.id) {
        errors[place] = Self.cycle
      } else if let owner = try? router.owner(of: job.runner), view.isPresent(owner.member),
        (try? context.lifecycle.requireOpen()) != nil
      {
        places[owner, default: []].append(place)
      } else {
        rest.append(place)
      }
    }
    let batches = await Array(places).concurrentMap { await self.carryOut(step, with: jobs, $0.value, at: $0.key) }
    for (place, error) in batches.joined() {
      switch error {
      case .runnerNotFound?, .nodeNotReached?, .draining?, .joining?, .moving?: rest.append(place)
      default: errors[place] = error
      }
    }
    let missing = rest.sorted()
    let answers = await failures(of: missing, atOnce: Self.callsAtOnce) { (place) async throws(SupervisorError) in
      if step != .start { try await self.create(jobs[place]) }
    }
    for (place, error) in zip(missing, answers) { errors[place] = error }
    if step == .create { return errors }
    // One after the other, so that they are queued in order. An owner that cannot be reached is waited for once.
    var outages: [RunnerName: SupervisorError] = [:]
    for place in missing where errors[place] == nil {
      do throws(SupervisorError) {
        if let outage = outages[jobs[place].runner] { throw outage }
        try await start(jobs[place].id, of: JobScope(runners: [jobs[place].runner]))
      } catch {
        errors[place] = error
        if error.isTransient { outages[jobs[place].runner] = error }
      }
    }
    return errors
  }

  /// Like `submit`, but all or nothing: enqueues the jobs only after all are created. If one is rejected, deletes those
  /// that this call created.
  public func submitTogether(_ jobs: [Job], starts: Bool) async -> [SupervisorError?] {
    let lookups = await failures(of: jobs, atOnce: Self.callsAtOnce) { (job) async throws(SupervisorError) in
      _ = try await self.routing.askStore(of: job) { try await $0.summary(job.id) }
    }
    // Nothing is created unless it is known which jobs are new: a rollback must delete no others.
    var errors = lookups.map { $0?.isJobNotFound == true ? nil : $0 }
    if errors.allSatisfy({ $0 == nil }) {
      errors = await submit(jobs, starts: false)
      if errors.allSatisfy({ $0 == nil }) { return starts ? await carryOut(.start, with: jobs) : errors }
      let new = jobs.indices.filter { lookups[$0] != nil }
      for (place, failure) in zip(new, await rollBack(new.map { jobs[$0] })) where failure?.isJobNotFound == false {
        errors[place] = errors[place] ?? failure
      }
    }
    return errors.map { $0 ?? Self.refusedWithOthers }
  }

  /// Deletes jobs that nobody has started, and returns for each why that failed.
  private func rollBack(_ jobs: [Job]) async -> [SupervisorError?] {
    await failures(of: jobs, atOnce: Self.callsAtOnce) { (job) async throws(SupervisorError) in
      try await self.routing.askStore(of: job) {
        guard try await $0.summary(job.id).status == .created else { return }
        try await $0.delete(job.id, of: JobScope(runners: [job.runner]))
      }
    }
  }

  /// The error for a job that was not created because another job of the same request was rejected.
  public static var refusedWithOthers: SupervisorError {
    .invalidJob(field: "id", reason: "another job of the call was refused, and the call is all-or-nothing")
  }

  /// Sends one owner's batches sequentially, to preserve the queue order.
  private func carryOut(
    _ step: Step, with jobs: [Job], _ places: [Int], at owner: NodeName
  ) async -> [(Int, SupervisorError?)] {
    var answers: [(Int, SupervisorError?)] = []
    var rest = places[...]
    while !rest.isEmpty {
      var bytes = 0
      let part = rest.prefix(Self.jobsAtOnce).prefix { place in
        defer { bytes += 500 + jobs[place].payload.utf8.count }
        return bytes < Self.bytesAtOnce
      }
      rest = rest.dropFirst(part.count)
      let sent = part.map { jobs[$0] }
      do throws(SupervisorError) {
        let errors = try await router.ask(owner, "\(sent.count) jobs") {
          try await step == .start ? $0.start(sent) : $0.submit(sent, starts: step == .createAndStart)
        }
        answers += zip(part, errors)
      } catch {
        answers += part.map { ($0, error) }
      }
    }
    return answers
  }

  /// Queues created jobs.
  /// - Returns: one entry per job: its error, or `nil` on success.
  public func start(_ ids: [JobID], of scope: JobScope) async -> [SupervisorError?] {
    await each(ids) { (id) async throws(SupervisorError) in try await self.start(id, of: scope) }
  }

  /// Runs `body` for each job, with bounded concurrency.
  /// - Returns: one entry per job: its error, or `nil` on success.
  public func each(
    _ ids: [JobID], _ body: @escaping @Sendable (JobID) async throws(SupervisorError) -> Void
  ) async -> [SupervisorError?] {
    await failures(of: ids, atOnce: Self.callsAtOnce, body)
  }
}

extension SupervisorError {
  fileprivate var isJobNotFound: Bool { if case .store(.notFound) = self { true } else { false } }
}
