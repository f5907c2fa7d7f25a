/// A request for a range of a job's output, with an optional long-poll timeout.
public struct OutputRequest: Hashable, Sendable {
  /// The attempt to which the offsets refer; 0 if unspecified. It does not select the attempt to read: `wanted` does.
  /// If the attempt that is read is a different one, the offsets are ignored and reading starts at 0.
  public var attempt = 0
  /// The attempt whose output is wanted; `nil` for the last.
  public var wanted: Int?
  /// The byte offset from which to read standard output; `nil` skips the stream.
  public var stdout: Int?
  /// The byte offset from which to read standard error; `nil` skips the stream.
  public var stderr: Int?
  /// If set, reads this many lines from the end of each stream instead of starting at the offset.
  public var tail: Int?
  /// The maximum number of bytes to return per stream.
  public var limit: Int
  /// How long to wait for new output, in milliseconds.
  public var waitMilliseconds = 0

  /// Creates a request for the latest attempt that does not wait. Offsets and `limit` are in bytes.
  public init(stdout: Int? = nil, stderr: Int? = nil, limit: Int) {
    self.stdout = stdout
    self.stderr = stderr
    self.limit = limit
  }
}

/// A part of what a job has written so far.
public struct OutputPart: Hashable, Sendable {
  /// A contiguous range of one output stream.
  public struct Stream: Hashable, Sendable {
    /// The offset of the first byte in the stream, counting dropped bytes.
    public var offset = 0
    /// The raw output, which need not be valid UTF-8.
    public var bytes: [UInt8] = []
    /// Whether the range reaches the current end of the stream.
    public var isAtEnd = true
    /// The number of bytes dropped because of `jobs.max_output_bytes`. Offsets skip over them.
    public var dropped = 0
  }

  /// The attempt that wrote this output. Each attempt starts at offset 0.
  public var attempt: Int
  /// Whether the job can write no more output.
  public var isFinal: Bool
  /// The requested range of standard output; empty if none was requested.
  public var stdout = Stream()
  /// The requested range of standard error; empty if none was requested.
  public var stderr = Stream()

  package var isEmpty: Bool { stdout.bytes.isEmpty && stderr.bytes.isEmpty }
}

extension OutputRequest {
  /// Extracts the requested range from `output`.
  package func part(of output: JobOutput, attempt: Int, isFinal: Bool) -> OutputPart {
    func stream(_ bytes: [UInt8], _ dropped: Int, end: Int, from offset: Int?) -> OutputPart.Stream {
      guard let offset else { return OutputPart.Stream() }
      var lines = tail.map { LastLines($0, of: bytes.count) }
      lines?.prepend(bytes)
      let shape = StreamShape(count: bytes.count, dropped: dropped, end: end)
      var (stream, range) = locate(in: shape, from: offset, lines: lines, attempt: attempt, isFinal: isFinal)
      stream.bytes = Array(bytes[range])
      return stream
    }
    return OutputPart(
      attempt: attempt, isFinal: isFinal,
      stdout: stream(output.stdout, output.stdoutDropped, end: output.stdoutTailBytes, from: stdout),
      stderr: stream(output.stderr, output.stderrDropped, end: output.stderrTailBytes, from: stderr))
  }

  /// Returns the response for one stream without its bytes, and where those are among the kept ones.
  func locate(in shape: StreamShape, from offset: Int, lines: LastLines?, attempt: Int, isFinal: Bool) -> (
    OutputPart.Stream, Range<Int>
  ) {
    let (count, dropped, end) = (shape.count, shape.dropped, shape.end)
    let isOtherAttempt = self.attempt != 0 && self.attempt != attempt
    // Offsets count every byte that the job wrote, so they jump where bytes were dropped.
    let headLength = count - end
    let resumeIndex = offset <= headLength ? offset : max(headLength, min(offset - dropped, count))
    let start = lines.map { max(end > 0 ? headLength : 0, $0.start) } ?? (isOtherAttempt ? 0 : resumeIndex)
    let stop = min(start + limit, start < headLength ? headLength : count)
    // At the end of the head, the offset jumps over the dropped bytes once a tail follows or the output is final.
    let skipsDropped = start == headLength && (end > 0 || isFinal)
    let stream = OutputPart.Stream(
      offset: start > headLength || skipsDropped ? start + dropped : start,
      isAtEnd: stop == count && (dropped == 0 || end > 0 || skipsDropped || !isFinal), dropped: dropped)
    return (stream, start..<stop)
  }
}

/// A stream's `count` kept bytes are its head and a tail of `end` bytes; `dropped` bytes are missing between the two.
struct StreamShape {
  var count = 0
  var dropped = 0
  var end = 0
}

/// Finds where the last lines of a stream begin, given its parts from last to first.
struct LastLines {
  private var missing: Int
  private let length: Int
  private(set) var start: Int

  init(_ count: Int, of length: Int) { (missing, self.length, start) = (count, length, length) }

  var isFound: Bool { missing == 0 }

  mutating func prepend(_ bytes: [UInt8]) {
    for byte in bytes.reversed() {
      // A trailing newline ends the last line; it does not start another.
      if byte == UInt8(ascii: "\n"), start < length { missing -= 1 }
      if isFound { return }
      start -= 1
    }
  }
}
