import JobModel

/// Tracks how much of an attempt's output is in the store. The head is appended piece by piece, each written once; the
/// tail is a single piece that is overwritten each time.
package struct OutputSpool {
  private var nextPieceNumber = 0
  private var stdoutBytesStored = 0
  private var stderrBytesStored = 0

  /// The piece number of the tail, which sorts after all others.
  package static let tailPieceNumber = Int(Int32.max)
  /// The most bytes of one stream in a piece, so that a remote worker can upload it in one request.
  private static let pieceBytes = 1 << 20

  /// Returns the pieces to write now, and treats them as written.
  package mutating func next(_ output: OutputCapture, _ errors: OutputCapture) -> [OutputPiece] {
    var pieces: [OutputPiece] = []
    while output.head.count > stdoutBytesStored || errors.head.count > stderrBytesStored {
      let stdout = Array(output.head[stdoutBytesStored...].prefix(Self.pieceBytes))
      let stderr = Array(errors.head[stderrBytesStored...].prefix(Self.pieceBytes))
      pieces.append(OutputPiece(number: nextPieceNumber, output: JobOutput(stdout: stdout, stderr: stderr)))
      nextPieceNumber += 1
      stdoutBytesStored += stdout.count
      stderrBytesStored += stderr.count
    }
    let end = JobOutput(
      stdout: Array(output.end), stderr: Array(errors.end), stdoutDropped: output.dropped,
      stderrDropped: errors.dropped, stdoutTailBytes: output.dropped > 0 ? output.end.count : 0,
      stderrTailBytes: errors.dropped > 0 ? errors.end.count : 0)
    if !end.isEmpty { pieces.append(OutputPiece(number: Self.tailPieceNumber, output: end)) }
    return pieces
  }
}
