import JobModel

/// The owner of one attempt, as `WorkLoop` reaches it: in this process, over a peer link or over HTTP.
package protocol WorkSource: Sendable {
  /// Returns the job once its start is on disk; `nil` if it is not to run after all.
  func fetch() async -> Assignment?
  /// The job that `fetch` is likely to return, if that is cheap to find out before the start is on disk.
  func expectedJob() async -> Job?
  /// Set if the attempt shares its slot or its report with others.
  var place: AttemptWindow.Place? { get }
  /// Extends the lease.
  func renew(within time: Duration) async throws(WorkSourceError) -> RenewalState
  /// Whether a stop request arrives only as the response to a renewal.
  var pollsForStops: Bool { get }
  /// Stores output of the running job.
  func keep(_ pieces: [OutputPiece]) async throws(WorkSourceError)
  /// Records how the attempt ended, or releases the job. It is called again after a transient error.
  func finish(_ report: AttemptReport) async throws(WorkSourceError)

  /// Why the job was killed if its lease runs out, for its history.
  var lapseReason: String { get }
  /// Frees the slot of an attempt that has no process left, and waits to be reported.
  func freeSlot() async

  /// Notes that a launcher has the job, this long after `fetch` returned.
  func noteLaunch(after time: Duration)
  /// Notes that the job is not a short one, so that its process may have to be found after a crash.
  func noteRunning(_ pid: Int32) async
}

extension WorkSource {
  package func expectedJob() async -> Job? { nil }
  package var place: AttemptWindow.Place? { nil }
  package var pollsForStops: Bool { false }
  package var lapseReason: String { "its lease is over" }
  package func freeSlot() async {}
  package func noteLaunch(after time: Duration) {}
  package func noteRunning(_ pid: Int32) async {}
}

/// Why a call to a job's owner failed.
package enum WorkSourceError: Error, CustomStringConvertible {
  /// The same call may succeed later.
  case transient(String)
  case refused(String)

  package var description: String {
    switch self {
    case .transient(let reason), .refused(let reason): reason
    }
  }
}

/// A job whose start is on disk.
package struct Assignment: Sendable {
  let job: Job
  /// The effective timeout; 0 for none.
  let timeoutSeconds: Double
  /// Called on the loop once the job's command runs. It costs the job a launcher of its own.
  let onExec: (@Sendable () -> Void)?
  /// The largest standard output that becomes the result. `nil` keeps all output in memory, for an owner that could not
  /// serve it from pieces.
  package var maxResultBytes: Int?
  /// The attempt's number, counted from 1.
  package var attempt: Int?
  /// The values of the job's `secret_env`. They are kept apart from the job, which is stored and shown.
  package var secrets: [VariableName: String] = [:]

  package init(_ job: Job, timeoutSeconds: Double? = nil, onExec: (@Sendable () -> Void)? = nil) {
    self.job = job
    self.timeoutSeconds = timeoutSeconds ?? job.timeoutSeconds
    self.onExec = onExec
  }
}
