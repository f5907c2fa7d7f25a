import JSONRPC
import JobModel

/// The executors whose jobs escape the isolation of some member. Only an admin key can let a runner use one.
package struct ExemptExecutors: Sendable {
  private let names: Set<ExecutorName>
  /// The members' other executors.
  private let others: Set<ExecutorName>
  /// Whether every member has reported its executors.
  private let isComplete: Bool

  package init(_ names: Set<ExecutorName>, among all: Set<ExecutorName>, isComplete: Bool) {
    (self.names, others, self.isComplete) = (names, all.subtracting(names), isComplete)
  }

  /// Returns the executors to store for another key. `nil` stands for all, which becomes a list without new exempt ones.
  /// - Throws: if `wanted` adds an exempt executor to `present`.
  func limiting(_ wanted: Set<ExecutorName>?, over present: Set<ExecutorName>?) throws(JSONRPCError)
    -> Set<ExecutorName>?
  {
    guard let present else { return wanted }
    guard let wanted else { return names.isSubset(of: present) ? nil : others.union(present) }
    for name in wanted.subtracting(present).sorted() {
      if names.contains(name) {
        throw .unauthorized("executor \"\(name)\" is exempt from isolation, so only an admin key can grant it")
      }
      guard isComplete || others.contains(name) else {
        throw .unauthorized(
          "executor \"\(name)\" may be exempt from isolation on a member that does not respond; use an admin key")
      }
    }
    return wanted
  }
}
