import Cluster

/// One call about a lease, as the spool stores it (docs/reference/storage-layouts.md).
enum SpoolEntry: Sendable {
  case output(OutputPiece)
  case chunks([[UInt8]])
  case artifacts(FileSet)
  case end(AttemptReport)

  /// The suffix of an entry's file.
  enum Kind: String, Sendable {
    case output, chunks, artifacts
    /// The end of a job that has run to its outcome.
    case result
    /// Any other end of a lease.
    case release

    var endsLease: Bool { self == .result || self == .release }
  }

  var kind: Kind {
    switch self {
    case .output: .output
    case .chunks: .chunks
    case .artifacts: .artifacts
    case .end(let report): if case .finished = report.end { .result } else { .release }
    }
  }

  func encode(into writer: inout WireWriter) {
    switch self {
    case .output(let piece): writer.add(piece)
    case .chunks(let chunks): writer.add(chunks.map { WireBytes($0) })
    case .artifacts(let set): writer.add(set)
    case .end(let report):
      // A report's own encoding does not tell a loss from a fence.
      writer.add(each: TimedReport(report), report.startFault, report.leftovers, report.end == .expired)
    }
  }

  init(_ kind: Kind, from reader: inout WireReader) throws(MalformedWire) {
    switch kind {
    case .output: self = .output(try reader.value())
    case .chunks: self = .chunks(try reader.value([WireBytes].self).map(\.bytes))
    case .artifacts: self = .artifacts(try reader.value())
    case .result, .release:
      var report = try reader.value(TimedReport.self).report
      report.startFault = try reader.value(StartFault?.self)
      report.leftovers = try reader.value(LeftoverProcesses?.self)
      if try reader.value(Bool.self) { report.end = .expired }
      self = .end(report)
    }
  }
}
