import JobModel

extension JobSettings {
  /// Returns the variables common to all jobs of an executor.
  package func environment(of executor: ProcessExecutor, in workspace: String? = nil) -> [VariableName: String] {
    var variables = baseEnvironment
    if let home = executor.home { variables["HOME"] = home }
    if let workspace { executor.confinement?.redirect(&variables, to: workspace) }
    return variables.merging(executor.configuration.environment) { $1 }
  }

  /// Returns a job's full environment: its variables override the executor's, and those that the node sets override
  /// both.
  package func environment(
    of job: Job, _ executor: ProcessExecutor, runner: RunnerName, secrets: [VariableName: String] = [:],
    in workspace: String? = nil, holding share: NodeResources? = nil
  ) -> [VariableName: String] {
    var variables = environment(of: executor, in: workspace)
    variables.merge(job.environment) { $1 }
    variables.merge(secrets) { $1 }
    if let trace = job.options?.trace, variables["TRACEPARENT"] == nil { variables["TRACEPARENT"] = trace.text }
    if let share { variables.merge(share.variables) { $1 } }
    if share != nil, hidesUnrequestedGPUs, resources.items[ResourceAmounts.gpus] != nil {
      // CUDA reads an unset variable as all devices.
      variables["CUDA_VISIBLE_DEVICES"] = variables["CUDA_VISIBLE_DEVICES"] ?? ""
    }
    if let workspace, job.options?.directory != nil { variables["HERO_WORKSPACE"] = workspace }
    if executor.configuration.runsContainers {
      // The image has its own values for these, which only a declared one replaces.
      let ofImage: [VariableName] = ["PATH", "HOME", "LANG", "TZ"]
      let declared = ofImage.filter { job.environment[$0] != nil || secrets[$0] != nil }.map(\.rawValue)
      variables["HERO_DECLARED"] = declared.isEmpty ? nil : declared.joined(separator: " ")
      variables["HERO_EXECUTOR_HOME"] = environment(of: executor, in: workspace)["HOME"]
      variables["HERO_WAIT_FOR"] = job.options?.waitFor?.rawValue ?? (job.rules.grace ? "grace" : nil)
    }
    variables["HERO_JOB_ID"] = job.id.rawValue
    variables["HERO_RUNNER"] = runner.rawValue
    variables["HERO_NODE"] = node.rawValue
    variables[Job.callerVariable] = job.callerID
    variables[Job.contextVariable] = job.contextID
    variables[Orphans.instanceVariable] = instance
    return variables
  }

  /// Returns the route to this node for a program that has an API key but no endpoint.
  func route(for job: Job, _ executor: ProcessExecutor, secrets: [VariableName: String]) -> (any NodeRoute)? {
    func has(_ name: VariableName) -> Bool {
      secrets[name] ?? job.environment[name] ?? executor.configuration.environment[name] != nil
    }
    return has("HERO_SECRET") && !has("HERO_ENDPOINTS") ? nodeRoute : nil
  }
}
