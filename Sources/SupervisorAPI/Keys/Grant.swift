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

  /// Throws for the key of a worker service, which has only a part of the scope `user`.
  func refuseWorkerService() throws(JSONRPCError) {
    if case .service? = label {
      throw .unauthorized("the key of a worker service can only fetch, submit and read its runner's jobs")
    }
  }

  /// Throws if the key is restricted to some runners. Guards cluster-wide and node-wide information.
  func requireAllRunners() throws(JSONRPCError) {
    if runners != nil { throw .unauthorized("the key is limited to some runners") }
  }
}
