/// Copies the output that a remote worker uploads for one attempt, each byte once.
///
/// A worker may send a piece again, and a longer one if it got no response. Beyond its limit, it keeps replacing the last
/// piece with the end of each stream. So every piece is located in its stream, and only what lies further is new.
package struct UploadCopy {
  private struct Stream {
    /// Where the latest pieces begin, by number.
    var starts: [Int: Int] = [:]
    /// Where the last piece before the tail ends.
    var headEnd = 0
    var copied = 0

    /// Returns the new bytes of a piece, and how many are missing before them.
    mutating func advance(by bytes: [UInt8], after dropped: Int, number: Int) -> (gap: Int, new: [UInt8]) {
      var start = headEnd + dropped
      // The last two numbers are for what follows dropped bytes.
      if number < OutputPiece.tailNumber - 1 {
        let base = starts[number] ?? headEnd
        start = base + dropped
        (starts[number], starts[number + 1]) = (base, start + bytes.count)
        headEnd = max(headEnd, start + bytes.count)
        if starts.count > 2 * Self.repeatablePieces {
          starts = starts.filter { $0.key > number - Self.repeatablePieces }
        }
      }
      defer { copied = max(copied, start + bytes.count) }
      return (max(0, start - copied), Array(bytes.dropFirst(max(0, copied - start))))
    }

    /// How far back a repeated piece is recognized.
    static let repeatablePieces = 1024
  }

  private var copy: OutputCopy
  private var streams = [Stream(), Stream()]
  package private(set) var hasPieces = false

  package init?(to sink: (any OutputSink)?, of record: JobRecord) {
    // A node copies its own processes' output, whoever owns their jobs.
    guard record.lease?.peer == nil,
      let copy = OutputCopy(to: sink, of: record.job.id, runner: record.job.runner, attempt: record.attempt)
    else { return nil }
    self.copy = copy
  }

  package mutating func pass(_ piece: OutputPiece) {
    hasPieces = true
    let output = piece.output
    for (index, part) in [(output.stdout, output.stdoutDropped), (output.stderr, output.stderrDropped)].enumerated() {
      let (gap, new) = streams[index].advance(by: part.0, after: part.1, number: piece.number)
      if gap > 0 {
        copy.endLine(isStderr: index == 1)
        copy.note("the worker dropped \(gap) bytes of \(index == 1 ? "stderr" : "stdout") beyond max_output_bytes")
      }
      copy.pass(new, isStderr: index == 1)
    }
  }

  package mutating func finish() { copy.finish() }
}
