import ExactText
import JSONRPC
import Supervisor

/// What whoever made a call may do.
struct Grant: Hashable, Sendable {
  /// Whose jobs may be seen and touched; `nil` for all.
  let runners: Set<RunnerName>?
  /// The `caller_id` that new jobs must have; `nil` for any.
  var caller: CallerName?
  /// Of the key; `nil` without one.
  var label: Authenticator.Standing.Label?

  /// Nothing is held back.
  static let everything = Grant(runners: nil)

  /// What a call about a job takes with it.
  var jobs: JobScope { JobScope(runners: runners) }

  func allows(_ runner: RunnerName) -> Bool { runners?.contains(runner) ?? true }

  /// For a call that names a runner. It is refused in the same words whether or not there is such a runner.
  func require(_ runner: RunnerName) throws(JSONRPCError) {
    if !allows(runner) { throw .unauthorized("the key is limited to other runners than \"\(runner)\"") }
  }

  /// Checks the runner and the caller of a job that is to be created.
  func require(_ job: Job) throws(JSONRPCError) {
    try require(job.runner)
    if let caller, !job.callerID.isExactly(caller.rawValue) {
      throw .unauthorized("the key is limited to jobs with the caller_id \"\(caller)\"")
    }
  }

  /// A key for some runners registers them in queues of the same names only: who shares a queue with others moves with them.
  func require(_ queue: QueueName) throws(JSONRPCError) {
    guard let runners, !runners.contains(where: { $0.rawValue.utf8.elementsEqual(queue.rawValue.utf8) }) else { return }
    throw .unauthorized("the key is limited to runners, and \"\(queue)\" is not a queue of their names")
  }

  /// For what tells of all runners, or of none.
  func requireAllRunners() throws(JSONRPCError) {
    if runners != nil { throw .unauthorized("the key is limited to some runners") }
  }
}
