/// Bounds the output that a remote worker uploads for one attempt, and counts what exceeds the bound.
struct UploadedOutput {
  /// The size in bytes of each stored piece, by piece number.
  private var stored: [Int: Int] = [:]
  private var storedBytes = 0
  /// The bytes of each stream in the rejected pieces, so that a piece which is sent again counts once.
  private var rejected: [Int: (stdout: Int, stderr: Int)] = [:]
  /// The first rejected piece, and how many of its bytes still fitted.
  private var cut: (number: Int, room: Int)?
  private var dropped = JobOutput()

  /// Enough for one piece per second for a day.
  private static let maximumPieces = 86_400

  /// Accounts for a piece. After one is rejected, so are all new ones, or the output would have unmarked holes.
  /// - Returns: `nil` if it fits in `limit` bytes; otherwise what to store instead: the part that fits, and a piece
  ///   that counts the dropped bytes.
  mutating func replacement(for piece: OutputPiece, limit: Int) -> [OutputPiece]? {
    let output = piece.output
    let size = output.stdout.count + output.stderr.count
    let bytes = storedBytes + size - stored[piece.number, default: 0]
    if bytes <= limit, stored[piece.number] != nil || rejected.isEmpty && stored.count < Self.maximumPieces {
      (stored[piece.number], storedBytes) = (size, bytes)
      return nil
    }
    if rejected.isEmpty, stored[piece.number] == nil, output.stdoutDropped + output.stderrDropped == 0 {
      cut = (piece.number, limit - storedBytes)
      storedBytes = limit
    }
    let room = cut.flatMap { $0.number == piece.number ? $0.room : nil } ?? 0
    let stdout = Array(output.stdout.prefix(max(room / 2, room - output.stderr.count)))
    let head = JobOutput(stdout: stdout, stderr: Array(output.stderr.prefix(room - stdout.count)))
    let lost = (
      stdout: output.stdout.count - head.stdout.count + output.stdoutDropped,
      stderr: output.stderr.count - head.stderr.count + output.stderrDropped
    )
    let counted = rejected[piece.number]
    if counted != nil || rejected.count < Self.maximumPieces {
      rejected[piece.number] = lost
      dropped.stdoutDropped += lost.stdout - (counted?.stdout ?? 0)
      dropped.stderrDropped += lost.stderr - (counted?.stderr ?? 0)
    }
    let count = OutputPiece(number: OutputSpool.tailPieceNumber - 1, output: dropped)
    return head.isEmpty ? [count] : [OutputPiece(number: piece.number, output: head), count]
  }
}
