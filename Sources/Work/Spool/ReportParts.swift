/// A report as it travels to another node or through the spool: the output that does not fit into it, and then the rest.
struct ReportParts: Sendable {
  var pieces: [OutputPiece] = []
  private(set) var report: AttemptReport

  /// Up to this much output travels with the report, and is stored in the same commit.
  private static let inlineBytes = 65_536
  /// Half of the largest peer message.
  private static let resultBytes = 128 << 20

  /// For a worker's report, whose output has been uploaded.
  init(whole report: AttemptReport) { self.report = report }

  init(_ full: AttemptReport) {
    report = full
    if let output = full.output, output.replacesPieces || output.stdout.count + output.stderr.count > Self.inlineBytes {
      report.output = nil
    }
    if report.output == nil { (pieces, report.unstored) = (full.unstored, []) }
    if case .finished(let outcome) = report.end, case .success(let text) = outcome.result,
      text.utf8.count > Self.resultBytes
    {
      let reason =
        "its result exceeds the \(Self.resultBytes) bytes that a peer can report; lower jobs.max_output_bytes"
      (report.end, report.summary) = (.aborted(reason), reason)
    }
  }
}
