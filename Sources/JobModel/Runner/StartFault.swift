import Wire

/// Marks a failure before the job's command ran that may not recur on another node or worker.
package enum StartFault: String, CaseIterable, Sendable {
  /// The machine would fail to start similar jobs too.
  case machine
  /// The cause may lie in the job, so it says nothing about other jobs.
  case unknown
}

extension StartFault: WireValue {
  package func encode(into writer: inout WireWriter) { writer.add(self == .machine) }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    self = try reader.value(Bool.self) ? .machine : .unknown
  }
}

extension AttemptReport {
  /// Describes a job whose command could not be started.
  /// - Parameter fault: `nil` if the job itself is wrong.
  package static func notStarted(_ reason: String, _ fault: StartFault?, summary: String? = nil) -> AttemptReport {
    var report = AttemptReport(.aborted(reason), summary: summary ?? reason)
    report.startFault = fault
    return report
  }
}
