import JobModel
import Wire

/// A `ServiceCopy` across a restart in place.
package struct KeptCopy {
  /// Its current process.
  struct Start {
    let process: KeptProcess
    let job: Job
    let workspace: String
    let payloadFile: String?
    /// Its variables, which its checks get too.
    let environment: [String]
    let workerKey: String?
    /// The unfinished lines of its output.
    let stdout, stderr: WireBytes
  }

  let status: CopyStatus
  let policy: RestartPolicy
  let start: Start?

  package var groupPath: String? { start?.process.group?.path }
}

/// A kept copy whose process this program has taken over.
package struct AdoptedCopy: Sendable {
  let kept: KeptCopy
  let parts: WorkExecution.AdoptedParts?
}

extension KeptCopy: WireValue {
  package func encode(into writer: inout WireWriter) { writer.add(each: status, policy, start) }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (status, policy, start) = try reader.values()
  }
}

extension KeptCopy.Start: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(each: process, job, workspace, payloadFile, environment, workerKey, stdout, stderr)
  }

  init(from reader: inout WireReader) throws(MalformedWire) {
    (process, job, workspace, payloadFile, environment, workerKey, stdout, stderr) = try reader.values()
  }
}

extension CopyStatus: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(each: state.rawValue, started.map { KeptInstant($0) }, healthySince.map { KeptInstant($0) })
    writer.add(each: restarts, totalFailures, lostPaths, wasHealthy, lastError)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    let (name, start, health): (String, KeptInstant?, KeptInstant?) = try reader.values()
    guard let known = State(rawValue: name) else { throw MalformedWire("an unknown state of a copy") }
    (state, started, healthySince) = (known, start?.instant, health?.instant)
    (restarts, totalFailures, lostPaths, wasHealthy, lastError) = try reader.values()
  }
}
