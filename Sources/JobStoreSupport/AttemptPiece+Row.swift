import JobModel

extension AttemptPiece {
  /// Reads `stdout`, `stderr`, `stdout_dropped`, `stderr_dropped`, `attempt` and `number`, the first columns of a row.
  package init(_ row: some StoredRow) {
    let piece = OutputPiece(number: Int(row.int(5)!), output: JobOutput(row, at: 0, result: nil))
    self.init(attempt: Int(row.int(4)!), piece: piece)
  }
}
