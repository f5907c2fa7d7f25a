import JobModel

extension PieceOutline {
  /// The columns of an outline. The tail's bytes come with it, because a second read could find another tail.
  package static let columns = """
    CASE WHEN number = \(OutputPiece.tailNumber) THEN stdout END, CASE WHEN number = \(OutputPiece.tailNumber) THEN stderr END,
    stdout_dropped, stderr_dropped, attempt, number, CAST(length(stdout) AS BIGINT), CAST(length(stderr) AS BIGINT)
    """

  /// Reads `columns`.
  package init(row: some StoredRow) {
    self.init(AttemptPiece(row).piece, stdoutBytes: Int(row.int(6)!), stderrBytes: Int(row.int(7)!))
  }
}
