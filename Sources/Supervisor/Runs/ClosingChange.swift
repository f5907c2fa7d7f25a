import Cluster
import JobModel

/// What the node that holds a closing job is asked to do with that job alone.
enum ClosingChange: String, CaseIterable, WireValue {
  case start, stop, retry, delete
  /// The steps are stopped next, and the last of them may end the run before `stop` does.
  case expectStop
}

extension SupervisorError {
  /// The response to an ordinary change of a closing job. The registry then turns to `RunControl`, so that other jobs
  /// need no extra lookup.
  static let closesRun = SupervisorError.invalidJob(field: "id", reason: "names a run with steps")
}
