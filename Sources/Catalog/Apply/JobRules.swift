import ExactText
import JSONRPC
import JobModel

// The rules for the jobs of definitions. Those that need no cluster also serve `OfflineCheck`.

extension RunnerOverrides {
  /// Continues the name of a definition whose job has an executor that its runner does not allow.
  func exclusion(of job: Job) -> String? {
    guard executors?.contains(job.executor) == false else { return nil }
    return "uses executor \"\(job.executor)\", which runner \"\(job.runner)\" excludes"
  }
}

extension RunnerSettings {
  func isTooLarge(_ job: Job) -> Bool { sizeLimits.size(of: job.options?.shape) == nil }
}

extension Job {
  /// What the executor `echo` would refuse, since it starts no process. The reason continues the field's name.
  package var echoRefusal: (field: String, reason: String)? {
    if features.contains(.directory) {
      return ("directory", "needs an executor that starts a process, not \"\(executor)\"")
    }
    return features.isSubset(of: .withoutProcess) ? nil : ("executor", "\"\(executor)\" takes no arguments or files")
  }
}

extension Service {
  /// Continues the service's name.
  func executorRefusal(under overrides: RunnerOverrides?) -> String? {
    let job = current.program.job
    return job.executor == .echo ? "uses executor \"echo\", which starts no process" : overrides?.exclusion(of: job)
  }
}

extension DefinitionKind {
  /// Throws if no node can run a job of a schedule or template.
  /// - Returns: warnings, where that depends on other nodes, or where the kind tolerates it.
  func doubts(about job: Job, of name: ExactText, on runner: RunnerDefinition, _ host: any CatalogHost)
    async throws(JSONRPCError) -> [String]
  {
    let (queue, overrides, subject) = (runner.queue, runner.overrides, "\(noun) \(name.rawValue)")
    if let reason = overrides.exclusion(of: job) { throw conflict(name, reason) }
    let missing = await host.missingExecutor(of: job, queue: queue, overrides: overrides).map { ["\(subject): \($0)"] }
    guard let problem = await host.problem(of: job, queue: queue, overrides: overrides) else { return missing ?? [] }
    if toleratesLargeJobs, host.settings(of: runner.runner, queue: queue, overrides: overrides).isTooLarge(job) {
      return ["\(subject) cannot run: \(problem)"]
    }
    // Another node may have other executors.
    guard host.hasPeers else { throw conflict(name, "cannot run: \(problem)") }
    return (missing ?? []) + ["\(subject) could not run on this node: \(problem)"]
  }
}
