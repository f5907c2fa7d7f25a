import ExactText
import JSONRPC
import JobModel

/// A `caller_id` to which a key can be bound.
package struct CallerName: Name {
  package let rawValue: String
  package init(trusted: String) { rawValue = trusted }
}

/// What a caller's key may change.
package protocol CatalogAccess: Sendable {
  /// The runners whose jobs are accessible; `nil` for all.
  var runners: Set<RunnerName>? { get }
  /// The `caller_id` of the jobs that the key may create, start and retry; `nil` for any.
  var caller: CallerName? { get }
  var isAdmin: Bool { get }
  /// When the key was created, if it is limited to some runners.
  var limitedSince: Timestamp? { get }
}

extension CatalogAccess {
  package var allowsAllRunners: Bool { runners == nil }
  package func allows(_ runner: RunnerName) -> Bool { runners?.contains(runner) ?? true }

  /// Throws unless the key may access the runner. The error does not reveal whether the runner exists.
  package func require(_ runner: RunnerName) throws(JSONRPCError) {
    if !allows(runner) {
      throw .unauthorized(
        "the key has no access to runner \"\(runner)\"",
        reason: "the key is limited to runners other than \"\(runner)\"")
    }
  }

  /// Checks the runner and the caller of a job that is to be created.
  package func require(_ job: Job) throws(JSONRPCError) {
    try require(job.runner)
    try require(callerID: job.callerID)
  }

  /// Throws if the key is bound to a different caller.
  package func require(callerID: String) throws(JSONRPCError) {
    if let caller, !callerID.isExactly(caller.rawValue) {
      throw .unauthorized("the key is limited to jobs with the caller_id \"\(caller)\"")
    }
  }

  package func requireAllCallers() throws(JSONRPCError) {
    if let caller {
      throw .unauthorized("the key is limited to the caller_id \"\(caller)\", but a worker's key is not")
    }
  }

  /// Throws if the key is limited to some runners and the queue is not named after one of them.
  ///
  /// Runners that share a queue move between nodes together, so with any other queue the key could affect runners that
  /// it may not access.
  package func require(_ queue: QueueName) throws(JSONRPCError) {
    guard let runners, !runners.contains(where: { $0.rawValue.utf8.elementsEqual(queue.rawValue.utf8) }) else { return }
    throw .unauthorized(
      "the key has no access to queue \"\(queue)\", only to queues named after its runners",
      reason: "the key is limited to runners, and \"\(queue)\" is not a queue named after one of them")
  }
}
