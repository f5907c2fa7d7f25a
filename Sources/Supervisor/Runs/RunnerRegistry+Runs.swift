import EventLoop
import ExactText

// Runs of templates.

extension RunnerRegistry {
  nonisolated var runControl: RunControl { RunControl(registry: self) }

  /// Creates the jobs of a run. Repeating the call completes a partial run, and otherwise has no effect.
  /// - Parameters:
  ///   - starts: whether a run with steps starts without waiting for its turn in a schedule.
  ///   - scope: replaces an earlier run with this id in that scope. Its remaining steps are kept, and must be unchanged.
  package func submit(run: TemplateRun, starts: Bool = true, resuming scope: JobScope? = nil)
    async throws(SupervisorError)
  {
    try context.lifecycle.requireOpen()
    guard !run.steps.isEmpty else { return try RunSubmission.throwFirst(await submit([run.root], starts: true)) }
    let submission = RunSubmission(stores: runControl, run: run)
    // A task of its own, so that a client which hangs up leaves no partial run.
    let writing = Task(executorPreference: loop) { () async -> SupervisorError? in
      do throws(SupervisorError) {
        if let scope { try await submission.reopen(of: scope) }
        try await submission.write(starts: starts)
      } catch { return error }
      return nil
    }
    if let error = await writing.value { throw router.forClient(error) }
  }

  /// Returns the only or closing jobs of a template's latest runs, newest first, without payloads and output.
  package func latestRuns(of name: TemplateName, limit: Int, runners: Set<RunnerName>?) async throws(SupervisorError)
    -> (runs: [JobRecord], unreachable: [NodeName])
  {
    var filter = JobQuery(limit: limit, parts: [.environment, .error])
    (filter.contextID, filter.runners) = (TemplateRun.context(of: name), runners)
    var (found, unreachable): ([JobRecord], Set<NodeName>) = ([], [])
    repeat {
      let page = try await query(filter)
      // Any job may name this context.
      found += page.jobs.filter {
        $0.job.runMark?.template == ExactText(name.rawValue) && $0.job.runMark?.role != .step
      }
      unreachable.formUnion(page.unreachable)
      (filter.cursor, filter.limit) = (page.next, 1000)
    } while filter.cursor != nil && found.count < limit && !Task.isCancelled
    return (Array(found.prefix(limit)), unreachable.sorted())
  }
}
