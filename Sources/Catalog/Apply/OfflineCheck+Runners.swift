import JSONRPC
import JobModel

// Checks definitions against the runners that the same files define.

extension OfflineCheck {
  mutating func checkRunners(among valid: [Entry]) {
    let defaults = valid.lazy.compactMap { $0.value as? RunnerDefaults }.first ?? RunnerDefaults()
    let all = valid.compactMap { entry in (entry.value as? RunnerDefinition).map { (path: entry.path, value: $0) } }
    let runners = Dictionary(all.map { ($0.value.runner, $0.value) }) { $1 }
    for (kind, path, value) in valid {
      if let service = value as? Service,
        let reason = service.executorRefusal(under: runners[service.runner]?.overrides)
      {
        faults.append(("\(path).executor", ": \(reason)"))
      }
      let scheduled = (value as? Schedule).flatMap { $0.template == nil ? [$0.job] : nil }
      for job in scheduled ?? (value as? Template)?.samples ?? [] {
        let step = scheduled == nil ? job.environment[VariableName(trusted: "HERO_STEP")] : nil
        let place = "\(path).\(step.map { "steps.\($0)" } ?? "job")"
        if job.executor == .echo, let (field, reason) = job.echoRefusal {
          faults.append(("\(place).\(field)", ": \(reason)"))
        }
        guard let runner = runners[job.runner] else { continue }
        check(job, at: place, of: kind, named: value.key.rawValue, on: runner, defaults)
      }
    }
    for (path, value) in all {
      if let (field, reason) = value.releaseRefusal(value.settings(defaults), among: Array(runners.values)) {
        faults.append(("\(path).\(field)", ": the runner \(reason)"))
      }
    }
    // The configuration may give the runner `default` a size.
    let sized = all.map(\.value).filter { $0.runner != .fallback || $0.overrides.resources != nil }
    if let (name, reason) = RunnerWriter.unequalSize(among: sized, size: { $0.settings(defaults).size }),
      let path = all.first(where: { $0.value.runner == name })?.path
    {
      faults.append(("\(path).resources", ": \(reason)"))
    }
  }

  private mutating func check(
    _ job: Job, at path: String, of kind: DefinitionKind, named name: String, on runner: RunnerDefinition,
    _ defaults: RunnerDefaults
  ) {
    if let reason = runner.overrides.exclusion(of: job) { faults.append(("\(path).executor", ": \(reason)")) }
    var settings = runner.settings(defaults)
    // The configuration may give the runner `default` its conditions.
    if runner.runner != .fallback, JobMistakes.countsOnRunner(job), JobMistakes.retriesNothing(settings) {
      faults.append(("\(path).max_attempts", " \(JobMistakes.unusedAttempts(of: job))"))
    }
    if runner.runner == .fallback {
      // Its configuration decides what the file leaves open.
      settings.workers = runner.overrides.workers ?? .cluster
      if runner.overrides.maxResources == nil { settings.resources = ResourceAmounts() }
    }
    guard let shape = job.options?.shape, let (field, cause, _) = settings.refusal(of: shape) else { return }
    let isTooLarge = settings.isTooLarge(job)
    let remark = "\(cause); \(isTooLarge ? "raise its max_resources" : "give it workers: cluster")"
    if isTooLarge ? !kind.toleratesLargeJobs : runner.overrides.workers != nil {
      faults.append(("\(path).\(field)", ": \(remark)"))
    } else {
      let condition = isTooLarge ? "" : " unless the cluster's runner_defaults differ"
      warnings.append("\(kind.noun) \(name) cannot run\(condition): \(field) \(remark)")
    }
  }
}

extension RunnerDefinition {
  /// The settings of a new runner that no node's configuration describes.
  fileprivate func settings(_ defaults: RunnerDefaults) -> RunnerSettings {
    overrides.inheriting(defaults).applied(to: RunnerSettings(name: runner, queue: queue), withheld: [])
  }
}
