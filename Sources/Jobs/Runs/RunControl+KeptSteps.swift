import EventLoop

extension RunControl {
  /// Returns a run that is resumed, with each completed step as it is stored if its result is still valid. Otherwise a
  /// change such as a longer timeout would conflict with that step.
  func keepingCompletedSteps(of run: TemplateRun) async throws(SupervisorError) -> TemplateRun {
    let stored = await run.steps.concurrentMap(atOnce: 64, on: router.core.loop) {
      step -> Result<JobRecord?, SupervisorError> in
      await Result.of { () async throws(SupervisorError) in try await record(step.id) }
    }
    var run = run
    for (index, lookup) in stored.enumerated() {
      guard let record = try lookup.get(), record.status == .completed,
        record.job.differences(affectingResultOf: run.steps[index]).isEmpty
      else { continue }
      run.steps[index] = record.job
    }
    return run
  }
}
