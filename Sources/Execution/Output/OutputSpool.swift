import JobModel
import Wire

/// Tracks how much of an attempt's output is in the store. The head is appended piece by piece, each written once; the
/// tail is a single piece that is overwritten each time.
package struct OutputSpool {
  private(set) var nextPieceNumber = 0
  private(set) var stdoutBytesStored = 0
  private(set) var stderrBytesStored = 0

  /// The piece number of the tail, which sorts after all others.
  package static let tailPieceNumber = OutputPiece.tailNumber
  /// The most bytes of one stream in a piece, so that a remote worker can upload it in one request.
  private static let pieceBytes = 1 << 19

  /// Returns the pieces to write now, and treats them as written.
  package mutating func next(_ output: OutputCapture, _ errors: OutputCapture) -> [OutputPiece] {
    var pieces: [OutputPiece] = []
    while output.headCount > stdoutBytesStored || errors.headCount > stderrBytesStored {
      let stdout = Array(output.head[(stdoutBytesStored - output.released)...].prefix(Self.pieceBytes))
      let stderr = Array(errors.head[(stderrBytesStored - errors.released)...].prefix(Self.pieceBytes))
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

// A part of `KeptProcess`.
extension OutputSpool: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(each: nextPieceNumber, stdoutBytesStored, stderrBytesStored)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (nextPieceNumber, stdoutBytesStored, stderrBytesStored) = try reader.values()
  }
}
