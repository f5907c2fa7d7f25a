import Cluster

/// What a call about a job's files needs to know about the job.
package struct JobFileState: Sendable {
  /// A node whose store has the job.
  package let node: NodeName
  package let runner: RunnerName
  package let status: JobStatus
  package let attempt: Int
  package let lease: UInt64?
  package let attachments: JobAttachments
  /// The id of the set with the artifacts, once the job has ended.
  package let artifacts: String?
  /// The size of `JobRecord.returnValue`.
  package let returnedBytes: Int?
}

extension JobRecord {
  /// The result of a completed task, which is not part of its output.
  package var returnValue: String.UTF8View? {
    if job.executor == .task, case .success(let text)? = result { text.utf8 } else { nil }
  }
}

extension JobFileState: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(node)
    writer.add(runner)
    writer.add(status)
    writer.add(attempt)
    writer.add(lease)
    writer.add(attachments.columns)
    writer.add(artifacts)
    writer.add(returnedBytes)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(
      node: try reader.value(), runner: try reader.value(), status: try reader.value(), attempt: try reader.value(),
      lease: try reader.value(), attachments: JobAttachments(columns: try reader.value()),
      artifacts: try reader.value(), returnedBytes: try reader.value())
  }
}
