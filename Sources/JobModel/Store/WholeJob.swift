import Wire

/// Everything that a store holds about one job, except its process and lease, which mean nothing in another store.
package struct WholeJob: Hashable, Sendable {
  package var record: JobRecord
  /// The last attempt's output; `nil` until the job has ended, and if it follows in pages.
  package var output: JobOutput?
  /// Lines of `JobEvent`; empty for a job from before histories were kept.
  package var history: String
  /// The output of the attempts that `output` does not cover.
  package var pieces: [AttemptPiece]
  /// The id of the file set with the last attempt's artifacts (`FileStore.addingArtifacts`).
  package var artifacts: String?

  package init(record: JobRecord, output: JobOutput? = nil, history: String = "", pieces: [AttemptPiece] = []) {
    self.record = record
    self.output = output
    self.history = history
    self.pieces = pieces
  }

  /// An estimate of the size in memory and on the wire.
  package var approximateBytes: Int {
    func size(_ output: JobOutput) -> Int { output.stdout.count + output.stderr.count }
    let outputBytes = pieces.reduce(output.map(size) ?? 0) { $0 + size($1.piece.output) }
    return record.approximateBytes + history.utf8.count + outputBytes
  }

  /// Stands in for a node whose name was not recorded.
  private static let unknownNode = NodeName(trusted: "unknown")

  /// The node of the latest event.
  package var lastNode: NodeName { JobEvent.list(history).last?.node ?? Self.unknownNode }

  /// The job as another store keeps it: with a history, and queued again if it was running.
  package var normalized: WholeJob {
    var job = self
    if history.isEmpty { job.history = JobEvent.creation(of: record, at: Self.unknownNode).text() }
    guard record.status == .running else { return job }
    job.record.status = .queued
    job.record.startedAt = nil
    job.record.process = nil
    job.record.lease = nil
    let reason = "restored from an export that was taken while it ran"
    job.history += JobEvent(.requeued, at: record.updatedAt, node: lastNode, attempt: record.attempt, reason: reason)
      .text()
    return job
  }
}

/// Consecutive jobs of one `ExportPart`.
package struct WholeJobPage: Hashable, Sendable {
  /// May be empty even if more pages follow.
  package var jobs: [WholeJob]
  /// Where to continue; `nil` after the last part.
  package let next: ExportPosition?

  package init(jobs: [WholeJob], next: ExportPosition?) {
    self.jobs = jobs
    self.next = next
  }

  /// Creates a page that continues after `lastPlace`, or with the next part.
  package init(_ jobs: [WholeJob], of part: ExportPart, isLastOfPart: Bool, lastPlace: [Int64]) {
    let next = isLastOfPart ? part.next.map { ExportPosition($0) } : ExportPosition(part, place: lastPlace)
    self.init(jobs: jobs, next: next)
  }
}

extension WholeJob: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(record)
    writer.add(record.position.map { Int($0) })
    writer.add(record.unmetDependencies)
    writer.add(record.interruptions)
    writer.add(output.map { OutputPiece(number: 0, output: $0) })
    writer.add(history)
    writer.add(pieces)
    writer.add(artifacts)
  }
  package init(from reader: inout WireReader) throws(MalformedWire) {
    var record: JobRecord = try reader.value()
    record.position = try reader.value(Int?.self).map { Int64($0) }
    record.unmetDependencies = try reader.value([JobID]?.self)
    record.interruptions = try reader.value()
    self.init(
      record: record, output: try reader.value(OutputPiece?.self)?.output, history: try reader.value(),
      pieces: try reader.value())
    artifacts = try reader.value(String?.self)
  }
}

extension ExportPosition: WireValue {
  public func encode(into writer: inout WireWriter) { writer.add(description) }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    guard let position = ExportPosition(try reader.value(String.self)) else {
      throw MalformedWire("an invalid export position")
    }
    self = position
  }
}

extension WholeJobPage: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(jobs)
    writer.add(next)
  }
  package init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(jobs: try reader.value(), next: try reader.value())
  }
}
