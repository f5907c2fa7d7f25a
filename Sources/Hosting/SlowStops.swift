import Logging

extension NodeComponent {
  /// Most jobs end sooner than this after a stop, and need no replicated record.
  private static var slowStop: Duration { .seconds(1) }

  /// Runs `stop`, which waits for the end of running jobs. If that takes long, a `RunNote` keeps the order for each job
  /// that is left, so that a crash of this node neither runs it again nor lets it continue elsewhere.
  package func notingSlowStop(of jobs: [Job], _ stop: () async throws(SupervisorError) -> Void)
    async throws(SupervisorError)
  {
    let timer = Task(executorPreference: core.loop) { try await core.loop.sleep(for: Self.slowStop) }
    let noting = Task(executorPreference: core.loop) { (try? await timer.value) == nil ? [] : await note(jobs) }
    let outcome = await Result.of { () async throws(SupervisorError) in try await stop() }
    timer.cancel()
    let notes = await noting.value
    // After a failure, `LostRuns` completes the stop.
    try outcome.get()
    // The caller may retry a job next, which its note would stop.
    _ = await notes.concurrentMap(on: core.loop) { [local] in try? await local.runNotes.replace($0, with: nil) }
  }

  private func note(_ jobs: [Job]) async -> [RunNote] {
    // `LostRuns` acts while one of these nodes is up.
    let (nodes, now) = ([node] + view.ownership.peers, core.store.time.now.milliseconds / 1000)
    let notes = await jobs.concurrentMap(on: core.loop) { [local, core] job -> RunNote? in
      guard await local.held.contains(job.id) else { return nil }
      let note = RunNote(.stopped, run: job.id, runner: job.runner, nodes: nodes, at: now).limited(to: [job.id])
      do throws(SupervisorError) { try await local.runNotes.add(note) } catch {
        core.logger.warning("cannot save the stop of a job", metadata: ["job": "\(job.id)", "reason": "\(error)"])
      }
      return note
    }
    return notes.compactMap(\.self)
  }
}
