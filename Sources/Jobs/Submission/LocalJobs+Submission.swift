import EventLoop
import JobModel
import Synchronization

// New jobs for this node's runners. In a cluster of per-node stores, `admission` first asks the other members.

extension LocalJobs {
  func accept(_ jobs: [Job], _ kind: Submission) async -> SubmissionReceipt {
    let outcome = await UncheckedMembers.collect { () async -> SubmissionReceipt in
      do throws(SupervisorError) { return try await self.carryOut(kind, jobs) } catch {
        return SubmissionReceipt(errors: jobs.map { _ in error })
      }
    }
    return SubmissionReceipt(errors: outcome.value.errors, result: outcome.value.result, unchecked: outcome.unchecked)
  }

  private func carryOut(_ kind: Submission, _ jobs: [Job]) async throws(SupervisorError) -> SubmissionReceipt {
    switch kind {
    case .create where jobs.count == 1:
      try await create(jobs[0])
      return SubmissionReceipt(errors: [nil])
    case .create, .submit: return SubmissionReceipt(errors: await submit(jobs, starts: kind == .submit))
    case .run:
      guard jobs.count == 1 else { throw .invalidJob(field: "job", reason: "must be one job") }
      return SubmissionReceipt(errors: [nil], result: try await run(jobs[0]))
    case .createTogether, .submitTogether:
      return SubmissionReceipt(errors: try await submitTogether(jobs, starts: kind == .submitTogether))
    case .validate: return SubmissionReceipt(errors: await validate(jobs))
    }
  }

  func create(_ job: Job) async throws(SupervisorError) {
    guard let admission else { return try await runner(ofNew: job).create(job) }
    // The runner may have had another owner during the upload.
    if job.features.contains(.files) { try await files.gather(for: [job]) }
    try await admission.admitting([job], starts: false) { (verdicts) async throws(SupervisorError) in
      _ = try await self.write(job, starts: false, verdicts[0])
    }
  }

  /// Creates and starts a job, then waits for its result.
  /// - Throws: `notFound` if the job is unfinished on another node, or moves there. The caller waits for it there.
  func run(_ job: Job) async throws(SupervisorError) -> JobResult {
    guard let admission else { return try await runner(ofNew: job).run(job).outcome }
    if job.features.contains(.files) { try await files.gather(for: [job]) }
    let ended = try await admission.admitting([job], starts: true) { (verdicts) async throws(SupervisorError) in
      try await self.write(job, starts: true, verdicts[0])
    }
    if let ended { return ended.outcome }
    return try await mappingStoreErrors(await core.store.finished(job.id)).outcome
  }

  /// Creates jobs and, if `starts` is set, enqueues them in order, batched into a few transactions.
  /// - Returns: each job's error, or `nil` if it was accepted.
  func submit(_ jobs: [Job], starts: Bool) async -> [SupervisorError?] {
    guard let admission else { return await write(jobs, starts: starts, nil) }
    do throws(SupervisorError) { try await files.gather(for: jobs) } catch { return jobs.map { _ in error } }
    return await admission.admitting(jobs, starts: starts) { await self.write(jobs, starts: starts, $0) }
  }

  /// The most jobs that are written without yielding the event loop, at 20 to 45 µs a job.
  static var batchJobs: Int { 64 }

  private func write(_ jobs: [Job], starts: Bool, _ verdicts: [ClusterAdmission.Verdict]?) async -> [SupervisorError?] {
    // The caller retries the jobs of a runner that is not here, and later ones must not overtake them if it arrives.
    let absent = Mutex<[RunnerName: SupervisorError]>([:])
    let write: @Sendable (Int) async throws(SupervisorError) -> Void = { (index) async throws(SupervisorError) in
      let job = jobs[index]
      if let error = absent.withLock({ $0[job.runner] }) { throw error }
      do throws(SupervisorError) { _ = try await self.write(job, starts: starts, verdicts?[index] ?? .local) } catch {
        if error.awaitsOwner(of: job.runner) { absent.withLock { $0[job.runner] = error } }
        throw error
      }
    }
    // A round trip may take long, so the next batch does not wait for the commit of the last.
    if jobs.count > Self.batchJobs, core.store.isRemote {
      return await BatchTurn.failures(of: Array(jobs.indices), on: core.loop, yieldingEvery: Self.batchJobs, write)
    }
    var errors: [SupervisorError?] = []
    while errors.count < jobs.count {
      if !errors.isEmpty { await core.loop.yieldToIO() }
      let batch = Array(jobs.indices.dropFirst(errors.count).prefix(Self.batchJobs))
      // Only the lookup of a unique key lets later jobs overtake.
      if batch.contains(where: { jobs[$0].options?.unique != nil }) {
        errors += await BatchTurn.failures(of: batch, on: core.loop, write)
      } else {
        errors += await failures(of: batch, on: core.loop, write)
      }
    }
    return errors
  }

  /// - Returns: the record if the job is known to have ended.
  private func write(
    _ job: Job, starts: Bool, _ verdict: ClusterAdmission.Verdict
  ) async throws(SupervisorError) -> JobRecord? {
    switch verdict {
    case .refused(let error): throw error
    case .elsewhere(let record): return record.status.isFinal ? record : nil
    case .local where starts: return try await runner(ofNew: job).submit(job)
    case .local:
      try await runner(ofNew: job).create(job)
      return nil
    }
  }

  private func runner(ofNew job: Job) async throws(SupervisorError) -> Runner {
    try core.lifecycle.refuseIfStopping()
    try ownership.refuseIfMoving(job.id)
    return try await local.runner(job.runner)
  }

  // MARK: All or none

  private func validate(_ jobs: [Job]) async -> [SupervisorError?] {
    var errors = [SupervisorError?](repeating: nil, count: jobs.count)
    for (index, job) in jobs.enumerated() {
      // Other clients are served meanwhile.
      if index % 256 == 255 { await core.loop.yieldToIO() }
      do throws(SupervisorError) { _ = try await local.runner(job.runner).check(job) } catch { errors[index] = error }
    }
    return errors
  }

  /// - Returns: the error of each job that is at fault. If there is one, nothing was written.
  private func submitTogether(_ jobs: [Job], starts: Bool) async throws(SupervisorError) -> [SupervisorError?] {
    let invalid = await validate(jobs)
    guard invalid.allSatisfy({ $0 == nil }) else { return invalid }
    guard let admission else { return try await writeTogether(jobs, starts: starts) }
    try await files.gather(for: jobs)
    return try await admission.admitting(jobs, starts: starts) { (verdicts) async throws(SupervisorError) in
      var errors: [SupervisorError?] = verdicts.map { if case .refused(let error) = $0 { error } else { nil } }
      guard errors.allSatisfy({ $0 == nil }) else { return errors }
      let own = jobs.indices.filter { if case .local = verdicts[$0] { true } else { false } }
      for (index, error) in zip(own, try await self.writeTogether(own.map { jobs[$0] }, starts: starts)) {
        errors[index] = error
      }
      return errors
    }
  }

  private func writeTogether(_ jobs: [Job], starts: Bool) async throws(SupervisorError) -> [SupervisorError?] {
    var (runners, generations): ([RunnerName: Runner], [RunnerName: UInt64]) = ([:], [:])
    func endWrites() { for runner in runners.values { runner.assumeIsolated { $0.endWrite() } } }
    defer { endWrites() }
    for job in jobs {
      let runner = try await runner(ofNew: job)
      guard runners[job.runner] == nil else { continue }
      runners[job.runner] = runner
      await runner.beginWrite()
      generations[job.runner] = await runner.queue.generation
    }
    let submission = AtomicSubmission(
      callers: local.callers, uniqueKeys: local.uniqueKeys, loop: local.loop, store: core.store, starts: starts,
      generations: generations)
    switch try await submission.write(jobs) {
    case .refused(let errors): return errors
    case .stored(let records):
      for record in records where record.status == .created || record.status == .queued {
        await runners[record.job.runner]?.noteStored(record)
      }
      return jobs.map { _ in nil }
    }
  }
}
