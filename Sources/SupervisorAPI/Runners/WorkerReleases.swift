import JSONRPC
import Supervisor

// What a runner's release means for remote workers. They get its variables, but never its code.

extension SupervisorAPI {
  func acceptsWorkers(_ runner: RunnerName) -> Bool {
    guard let queue = registry.runners.queue(of: runner) else { return false }
    let workers = registry.catalog[runner].workers ?? registry.local.settings(for: runner, queue: queue).workers
    return workers == .remote || workers == .both
  }

  /// Narrows a request to the jobs that a worker can run properly, or refuses it.
  func admitted(_ request: WorkRequest, from worker: WorkerActivity?) throws(JSONRPCError) -> WorkRequest {
    var request = request
    if worker != nil { request.host = registry.workerHost }
    let runner = request.runner
    guard let deployment = registry.catalog.deployments[runner] else { return request }
    func refusal(_ reason: String) -> JSONRPCError {
      .wrongState("Runner \"\(runner)\" \(reason)", data: ["runner": .string(runner.rawValue)])
    }
    // A service of the runner has the code and the secrets in its own process.
    let isOwnService = worker?.runner == runner
    if !isOwnService, !deployment.current.variables.secrets.isEmpty, !request.features.contains(.secrets) {
      throw refusal("has secret_env, but this worker lacks the feature \"secrets\"")
    }
    guard deployment.current.code != nil else { return request }
    if request.executors == nil, isOwnService, registry.catalog[runner].workers == .remote { return request }
    var narrowed = request
    narrowed.executors = request.executors?.subtracting(registry.context.executors.names)
    guard narrowed.executors?.isEmpty == false else {
      throw refusal("has code, so only nodes run its commands; a worker must name an executor that they lack")
    }
    return narrowed
  }

  /// Whether a task comes from the release that is being deployed, and this copy of a worker service has an older one.
  func isTooNew(_ job: Job, for worker: WorkerActivity?) -> Bool {
    guard let wanted = job.release, let own = worker?.releaseID, own != wanted, worker?.runner == job.runner else {
      return false
    }
    return registry.catalog.deployments[job.runner]?.arriving?.id == wanted
  }

  /// Returns a leased job with its runner's variables. A service's jobs get those of that service's release.
  func withVariables(_ record: JobRecord, for worker: WorkerActivity?) -> JobRecord {
    let runner = record.job.runner
    guard let deployment = registry.catalog.deployments[runner] else { return record }
    let own = worker?.runner == runner ? worker?.variables : nil
    return record.with((own ?? deployment.current.variables).applied(to: record.job))
  }
}
