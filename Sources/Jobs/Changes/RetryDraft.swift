import ExactText

/// The jobs that a retry has selected, and those around them. It works out the rest without I/O.
struct RetryDraft: Sendable {
  let scope: JobScope
  let caller: String?
  var isFiltered = false
  var skipsStopped = false
  var selection = ChangeSelection()
  /// The runs of the selected steps and closing jobs.
  var runs: [JobID: Result<RunControl.Snapshot, SupervisorError>] = [:]
  /// The jobs with dependencies in the contexts of the other selected jobs.
  var neighbours: [JobRecord] = []
  /// The jobs with dependencies in all contexts. Some of them are also `neighbours` or steps of `runs`.
  var distant: [JobRecord] = []
  var hasSearchedOtherContexts = true
  /// The outdated clean-ups of a context that is selected as a whole.
  var outdated: [JobRecord] = []
  var unsearched: [JobID] = []
  /// The selected jobs, and the steps of their runs, that someone stopped.
  var stopped: Set<JobID> = []

  init(scope: JobScope, caller: String?) { (self.scope, self.caller) = (scope, caller) }

  var snapshots: [RunControl.Snapshot] { runs.sorted { $0.key < $1.key }.compactMap { try? $0.value.get() } }
  var jobCount: Int {
    selection.records.count + neighbours.count + distant.count + snapshots.reduce(0) { $0 + $1.steps.count }
  }

  /// Returns an error for each ended job that a running clean-up among `others` follows.
  static func refusals(of jobs: [JobRecord], beside others: some Sequence<JobRecord>, _ scope: JobScope) -> [JobID:
    SupervisorError]
  {
    let ended = Set(jobs.filter(\.status.isFinal).map(\.job.id))
    var errors: [JobID: SupervisorError] = [:]
    for cleanUp in others where cleanUp.job.rules.always && cleanUp.status == .running {
      for id in cleanUp.dependencies where ended.contains(id) {
        errors[id] =
          scope.includes(cleanUp.job)
          ? .store(.wrongState(cleanUp.job.id, .running))
          : .nodeUnavailable(nil, "the clean-up of job \"\(id)\" is running")
      }
    }
    return errors
  }

  func resolved() -> ChangeSelection {
    var draft = self
    draft.resolve()
    return draft.selection
  }

  private mutating func resolve() {
    let skipped = skipsStopped ? Set(selection.records.filter(repeatsStopped).map(\.job.id)) : []
    selection.remove(skipped)
    let chosen = Set(selection.records.map(\.job.id))
    let others = neighbours + snapshots.flatMap(\.steps)
    selection.add(outdated.filter(mayRetry))
    let errors = Self.refusals(of: selection.records, beside: others, scope)
    for record in selection.records { if let error = errors[record.job.id] { selection.refuse(record.job.id, error) } }
    for record in selection.records where !(isFiltered && record.run.map(chosen.contains) == true) {
      if let error = record.refusalOfRetry { selection.refuse(record.job.id, error) }
    }
    for record in selection.records where !record.status.isFinal && record.job.steps == nil {
      selection.refuse(record.job.id, .store(.wrongState(record.job.id, record.status)))
    }
    for record in selection.records where record.job.steps != nil { addSteps(of: record.job.id, except: chosen) }
    if isFiltered { selection.add(dependents(among: others).filter(isRepeatableCleanUp)) }
    reopenRuns(chosen: chosen)
    let near = Set(others.map(\.job.id))
    let affected = dependents(among: others + distant.filter { !near.contains($0.job.id) })
    if isFiltered { addCleanUps(following: affected) }

    // A key must not learn of other runners' jobs.
    let rest = affected.filter { !selection.contains($0.job.id) && scope.includes($0.job) }
    let left = rest.filter { $0.job.rules.always && ($0.status.isFinal || $0.status == .running) }
    selection.note(.cleanUpLeft, left.map(\.job.id), retry: Self.retryTargets(for: left))
    // The note on a run covers its steps.
    let failed = rest.filter {
      !$0.job.rules.always && $0.hasFailed && !skipped.contains($0.job.id) && $0.run.flatMap { runs[$0] } == nil
    }
    selection.note(.dependentLeft, failed.map(\.job.id), retry: Self.retryTargets(for: failed))
    let stale = rest.filter { !$0.job.rules.always && $0.status == .completed && !$0.isUnused }
    let mayRetryStale = stale.allSatisfy { $0.refusalOfRetry == nil }
    selection.note(.stale, stale.map(\.job.id), retry: mayRetryStale ? stale.map(\.job.id) : [])
    let repeated = selection.records.filter { record in
      let isWholeRun = record.run.flatMap { try? runs[$0]?.get() }?.closing.status == .completed
      return record.job.rules.always && record.status == .completed && !chosen.contains(record.job.id) && !isWholeRun
    }
    selection.note(.cleanUpRepeated, repeated.map(\.job.id))
    selection.note(.unsearched, unsearched)
    if !hasSearchedOtherContexts {
      selection.note(.othersUnsearched, chosen.filter { !selection.refused.contains($0) })
    }
    selection.note(.stoppedLeft, skipped.filter { !selection.contains($0) })
    // Whoever names a job knows its state.
    guard isFiltered, !skipsStopped else { return }
    selection.note(.stopped, stopped.filter { selection.contains($0) && !selection.refused.contains($0) })
  }

  /// A clean-up follows the retried steps even if it was stopped.
  private func repeatsStopped(_ record: JobRecord) -> Bool {
    let steps = (try? runs[record.job.id]?.get())?.steps ?? []
    return record.wasStopped || steps.contains { stopped.contains($0.job.id) && !$0.job.rules.always }
  }

  private func mayRetry(_ record: JobRecord) -> Bool {
    scope.includes(record.job) && caller?.isExactly(record.job.callerID) != false
  }

  private func isRepeatableCleanUp(_ record: JobRecord) -> Bool {
    record.job.rules.always && record.status.isFinal && mayRetry(record)
  }

  /// Adds the clean-ups in other contexts that directly follow a retried job. One that follows it through other work, or
  /// is a step of another run, cleans up after work that is not repeated.
  /// - Parameter affected: in the order of their dependencies.
  private mutating func addCleanUps(following affected: [JobRecord]) {
    for record in affected where isRepeatableCleanUp(record) && record.run == nil {
      let follows = record.dependencies.contains { selection.contains($0) && !selection.refused.contains($0) }
      if follows { selection.add([record]) }
    }
  }

  /// Adds the steps that the retry of a run covers, or refuses the run.
  /// - Parameter chosen: the jobs that the caller has selected. Those named by id keep their own calls.
  private mutating func addSteps(of run: JobID, except chosen: Set<JobID>) {
    do throws(SupervisorError) {
      let steps = try runs[run]?.get().stepsToRetry() ?? []
      selection.add(steps.filter { isFiltered || !chosen.contains($0.job.id) }, coveredBy: run)
    } catch {
      selection.refuse(run, error)
    }
  }

  /// Adds the failed runs of which a filter leaves no failed step, and notes those that stay failed.
  private mutating func reopenRuns(chosen: Set<JobID>) {
    var left: [JobID] = []
    for run in snapshots where run.closing.hasFailed && !selection.contains(run.closing.job.id) {
      let id = run.closing.job.id
      if isFiltered, mayRetry(run.closing), !(skipsStopped && repeatsStopped(run.closing)),
        run.steps.allSatisfy({ !$0.hasFailed || selection.contains($0.job.id) }),
        let steps = try? run.stepsToRetry()
      {
        selection.add([run.closing])
        selection.add(steps, coveredBy: id)
      } else if run.steps.contains(where: { chosen.contains($0.job.id) }) {
        left.append(id)
      }
    }
    selection.note(.runLeft, left, retry: left)
  }

  /// Returns the jobs that depend on a retried one, also indirectly.
  private func dependents(among others: [JobRecord]) -> [JobRecord] {
    var affected = Set(selection.records.filter(\.status.isFinal).map(\.job.id)).subtracting(selection.refused)
    var found: [JobRecord] = []
    for index in DependencyOrder(others.map { ($0.job.id, $0.dependencies) }).sorted {
      let job = others[index]
      if !affected.isDisjoint(with: job.dependencies), affected.insert(job.job.id).inserted { found.append(job) }
    }
    return found
  }

  /// A run or pipeline is retried as a whole, which repeats its outdated clean-ups in order.
  private static func retryTargets(for jobs: [JobRecord]) -> [JobID] {
    let contexts = Set(jobs.map { ExactText($0.job.contextID) })
    if contexts.count == 1, let context = contexts.first.flatMap({ try? JobID($0.rawValue) }),
      jobs.allSatisfy({ $0.job.id.rawValue.utf8.starts(with: "\(context).".utf8) })
    {
      return [context]
    }
    return Set(jobs.map { $0.run ?? $0.job.id }).sorted()
  }
}
