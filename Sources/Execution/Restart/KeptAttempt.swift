import EventLoop
import Glibc
import JobFiles
import JobModel
import Wire

/// A running attempt across a restart in place.
package struct KeptAttempt {
  package let job: Job
  let runner: RunnerName
  /// Older programs leave it out if a lease identifies the attempt.
  package let number: Int?
  let lease: WorkLease?
  /// When the guard process kills a leased job.
  let deadline: KeptInstant?
  package let slot: Slot?
  let timeoutSeconds: Double
  let maxResultBytes: Int?
  let stopReason: String?
  let fenceReason: String?
  let process: KeptProcess
  /// The name of its directory.
  let workspace: String
  /// That directory, if the job has files.
  let root: KeptDescriptor?
  /// The file that is its standard input.
  let input: KeptDescriptor?

  package var groupPath: String? { process.group?.path }
}

extension KeptAttempt: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(
      each: job, runner, number, lease, deadline, slot, timeoutSeconds, maxResultBytes, stopReason, fenceReason,
      process, workspace, root, input)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (
      job, runner, number, lease, deadline, slot, timeoutSeconds, maxResultBytes, stopReason, fenceReason, process,
      workspace, root, input
    ) = try reader.values()
  }
}

extension Attempt {
  /// Returns `nil` unless it has a process.
  package func keep(in slot: Slot?) -> KeptAttempt? {
    guard let launch, let process = launch.process.assumeIsolated({ $0.keep() }) else { return nil }
    let assignment = launch.assignment
    return KeptAttempt(
      job: assignment.job, runner: runner, number: assignment.attempt, lease: lease,
      deadline: deadline.map { KeptInstant($0) }, slot: slot, timeoutSeconds: assignment.timeoutSeconds,
      maxResultBytes: assignment.maxResultBytes, stopReason: stopReason, fenceReason: fenceReason, process: process,
      workspace: "\(launch.workspace.name)", root: launch.files.map { KeptDescriptor($0.root.descriptor) },
      input: launch.files?.stdin.map { KeptDescriptor($0.descriptor) })
  }
}
