import Cluster
import JobModel

/// What the node that holds a closing job is asked to do with that job alone.
package enum ClosingChange: String, CaseIterable, WireValue {
  case start, stop, retry, delete
  /// The steps are stopped next, and the last of them may end the run before `stop` does.
  case expectStop
}

extension SupervisorError {
  /// The response to an ordinary change of a closing job. It spares other jobs an extra lookup; see `ChangeTarget`.
  static let closesRun = SupervisorError.invalidJob(field: "id", reason: "names a run with steps")
}

/// What the id in an ordinary change of a job has named.
package enum ChangeTarget {
  /// A job, which is now changed.
  case job
  /// The closing job of a run, which is left to `RunControl`.
  case run

  /// Tries the change. Peers report a run as `closesRun`, which only this reads.
  package init(_ change: () async throws(SupervisorError) -> Void) async throws(SupervisorError) {
    do throws(SupervisorError) {
      try await change()
      self = .job
    } catch {
      guard error == .closesRun else { throw error }
      self = .run
    }
  }
}
