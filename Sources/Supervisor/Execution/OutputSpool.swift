/// Tracks how much of an attempt's output is in the store. The head is appended piece by piece, each written once; the
/// tail is a single piece that is overwritten each time.
struct OutputSpool {
  private var count = 0
  private var stdout = 0
  private var stderr = 0

  /// The piece number of the tail, which sorts after all others.
  static let endNumber = Int(Int32.max)

  /// Returns the pieces to write now, and treats them as written.
  mutating func next(_ output: OutputCapture, _ errors: OutputCapture) -> [OutputPiece] {
    var pieces: [OutputPiece] = []
    if output.head.count > stdout || errors.head.count > stderr {
      pieces.append(
        OutputPiece(
          number: count,
          output: JobOutput(stdout: Array(output.head[stdout...]), stderr: Array(errors.head[stderr...]))))
      count += 1
      (stdout, stderr) = (output.head.count, errors.head.count)
    }
    let end = JobOutput(
      stdout: Array(output.end), stderr: Array(errors.end), stdoutDropped: output.dropped,
      stderrDropped: errors.dropped, stdoutEnd: output.dropped > 0 ? output.end.count : 0,
      stderrEnd: errors.dropped > 0 ? errors.end.count : 0)
    if !end.isEmpty { pieces.append(OutputPiece(number: Self.endNumber, output: end)) }
    return pieces
  }
}
