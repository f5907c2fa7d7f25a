import EventLoop
import JobModel

// All-or-nothing submission. Jobs that go to one store are written in one transaction, which a crash cannot split.

extension JobSubmitter {
  /// How long an owner may take for a whole submission, which can have thousands of jobs.
  private static var atomicTimeout: Duration { .seconds(60) }

  /// Like `submit`, but all or nothing: if one job is rejected, none is created, and none starts before all exist.
  ///
  /// That also holds across a crash, unless the jobs go to the embedded stores of several nodes.
  package func submitTogether(_ jobs: [Job], starts: Bool) async -> [SupervisorError?] {
    let blocked = await blockedByCycle(jobs)
    guard blocked.isEmpty else {
      return jobs.map { blocked.contains($0.id) ? Self.cycleError : SupervisorError.refusedWithOthers }
    }
    var errors: [SupervisorError?] = []
    // `errors` keeps the outcome of the last try.
    try? await router.retrying { () async throws(SupervisorError) in
      errors = jobs.map { view.claim(of: $0.runner) == nil ? .runnerNotFound($0.runner) : nil }
      guard errors.allSatisfy({ $0 == nil }) else { return }
      do throws(SupervisorError) { errors = try await write(jobs, starts: starts) } catch {
        errors = jobs.map { _ in error }
        return
      }
      if let failure = errors.lazy.compactMap(\.self).first { throw failure }
    } when: {
      router.isClustered && $0.awaitsOwner()
    }
    for case (let job, let error?) in zip(jobs, errors) { router.noteFailure(error, calling: job.runner) }
    return errors.allSatisfy { $0 == nil }
      ? errors : errors.map { $0.map(router.forClient) ?? SupervisorError.refusedWithOthers }
  }

  /// Validates jobs without creating any. Ids, unique keys and limits on waiting jobs are not checked.
  /// - Returns: the error of each job that is at fault.
  package func check(_ jobs: [Job]) async -> [SupervisorError?] {
    let blocked = await blockedByCycle(jobs)
    var errors = [SupervisorError?](repeating: nil, count: jobs.count)
    var owners: [NodeName: [Int]] = [:]
    for (index, job) in jobs.enumerated() {
      do throws(SupervisorError) {
        if blocked.contains(job.id) { throw Self.cycleError }
        guard view.claim(of: job.runner) != nil else { throw .runnerNotFound(job.runner) }
        owners[try router.owner(of: job.runner), default: []].append(index)
      } catch {
        errors[index] = router.forClient(error)
      }
    }
    let invalid = await validate(jobs, owners)
    return zip(errors, invalid).map { $0 ?? $1 }
  }

  /// - Returns: the error of each job that is at fault.
  private func write(_ jobs: [Job], starts: Bool) async throws(SupervisorError) -> [SupervisorError?] {
    try core.lifecycle.requireOpen()
    var owners: [NodeName: [Int]] = [:]
    for (index, job) in jobs.enumerated() { owners[try router.owner(of: job.runner), default: []].append(index) }
    let isShared = core.store.asShared != nil
    if owners.count == 1, let owner = owners.keys.first {
      let errors = await send(jobs, starts ? .submitTogether : .createTogether, to: owner)
      // Whether or not a lost owner has written the jobs, their ids prevent a second copy.
      guard isShared, errors[0]?.isUnreachable == true else { return errors }
    }
    guard isShared else { return await submitInSteps(jobs, starts: starts) }
    let invalid = await validate(jobs, owners)
    guard invalid.allSatisfy({ $0 == nil }) else { return invalid }
    switch try await AtomicSubmission(
      callers: local.callers, uniqueKeys: local.uniqueKeys, loop: local.loop, store: core.store, starts: starts,
      generations: nil
    ).write(jobs) {
    case .refused(let errors): return errors
    case .stored: return invalid
    }
  }

  /// Has each owner check its jobs, since nodes may have different executors. This node stands in for one that cannot.
  private func validate(_ jobs: [Job], _ owners: [NodeName: [Int]]) async -> [SupervisorError?] {
    let answers = await Array(owners).concurrentMap { owner, indices in
      Array(zip(indices, await self.send(indices.map { jobs[$0] }, .validate, to: owner, within: .seconds(5))))
    }
    var errors = [SupervisorError?](repeating: nil, count: jobs.count)
    for case (let index, let failure?) in answers.joined() {
      await yieldBetweenBatches(at: index)
      do throws(SupervisorError) {
        guard failure.isTransient || failure.awaitsOwner(), let claim = view.claim(of: jobs[index].runner) else {
          throw failure
        }
        try await local.check(jobs[index], queue: claim.queueName)
      } catch {
        errors[index] = error
      }
    }
    return errors
  }

  private func send(
    _ jobs: [Job], _ kind: Submission, to owner: NodeName, within limit: Duration = atomicTimeout
  ) async -> [SupervisorError?] {
    do throws(SupervisorError) {
      guard view.isPresent(owner.member) else {
        throw .nodeNotReached(owner, "runner \(jobs[0].runner) has no owner at present")
      }
      return try await router.ask(owner, within: limit, "\(jobs.count) jobs") { [router] in
        try await router.send(jobs, kind, to: $0).errors
      }
    } catch {
      return jobs.map { _ in error }
    }
  }
}
