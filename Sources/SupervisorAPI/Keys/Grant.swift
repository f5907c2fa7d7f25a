import ExactText
import JSONRPC
import Supervisor

/// The restrictions that a key places on an authorized call.
struct Grant: Hashable, CatalogAccess {
  /// The runners whose jobs are accessible; `nil` for all.
  let runners: Set<RunnerName>?
  /// The `caller_id` of the jobs that the key may create, start and retry; `nil` for any.
  var caller: CallerName?
  /// Identifies the key; `nil` for a call without one.
  var label: Authenticator.KeyState.Label?
  /// The templates of a trigger-only key; `nil` for any other key.
  var templates: Set<TemplateName>?
  /// The `Tenure.generation` of those templates.
  var generations: [TemplateName: Int64] = [:]
  var isAdmin = false
  var limitedSince: Timestamp?
  /// For the key of a worker service: where its calls and leases are recorded.
  var worker: WorkerActivity?

  /// A grant without restrictions.
  static let everything = Grant(runners: nil)

  /// The accessible jobs, in the form that the registry's job operations take.
  var jobs: JobScope {
    guard let templates else { return JobScope(runners: runners) }
    let entries = templates.map { (ExactText($0.rawValue), generations[$0] ?? 0) }
    return JobScope(runsOf: Dictionary(uniqueKeysWithValues: entries))
  }

  var allowsAllRunners: Bool { runners == nil }
  func allows(_ runner: RunnerName) -> Bool { runners?.contains(runner) ?? true }

  /// Throws unless the key may access the runner. The error does not reveal whether the runner exists.
  func require(_ runner: RunnerName) throws(JSONRPCError) {
    if !allows(runner) {
      throw .unauthorized(
        "the key has no access to runner \"\(runner)\"",
        reason: "the key is limited to runners other than \"\(runner)\"")
    }
  }

  /// Throws for the key of a worker service, which has only a part of the scope `user`.
  func refuseWorkerService() throws(JSONRPCError) {
    if case .service? = label {
      throw .unauthorized("the key of a worker service can only fetch, submit and read its runner's jobs")
    }
  }

  /// Checks the runner and the caller of a job that is to be created.
  func require(_ job: Job) throws(JSONRPCError) {
    try require(job.runner)
    try require(callerID: job.callerID)
  }

  /// Throws if the key is bound to a different caller.
  func require(callerID: String) throws(JSONRPCError) {
    if let caller, !callerID.isExactly(caller.rawValue) {
      throw .unauthorized("the key is limited to jobs with the caller_id \"\(caller)\"")
    }
  }

  func requireAllCallers() throws(JSONRPCError) {
    if let caller {
      throw .unauthorized("the key is limited to the caller_id \"\(caller)\", but a worker's key is not")
    }
  }

  /// Throws if the key is limited to some runners and the queue is not named after one of them.
  ///
  /// Runners that share a queue move between nodes together, so with any other queue the key could affect runners that
  /// it may not access.
  func require(_ queue: QueueName) throws(JSONRPCError) {
    guard let runners, !runners.contains(where: { $0.rawValue.utf8.elementsEqual(queue.rawValue.utf8) }) else { return }
    throw .unauthorized(
      "the key has no access to queue \"\(queue)\", only to queues named after its runners",
      reason: "the key is limited to runners, and \"\(queue)\" is not a queue named after one of them")
  }

  /// Throws if the key is restricted to some runners. Guards cluster-wide and node-wide information.
  func requireAllRunners() throws(JSONRPCError) {
    if runners != nil { throw .unauthorized("the key is limited to some runners") }
  }
}
