import Glibc
import JSONRPC
import Supervisor
import Synchronization
import TLS
import Terminal

/// Prints chunks of one stream of a job: unchanged, or line by line if lines need a prefix.
struct LogPrinter {
  let job: String
  /// The destination: `stdout` or `stderr`.
  let stream: String
  /// The prefix that identifies the job when several are printed.
  let label: String?
  let showsTimes: Bool
  let printsJSON: Bool
  let output: LogOutput
  private var line = LineAssembly()
  /// The time of the first byte in `line`.
  private var lineTime: Timestamp?

  init(job: String, stream: String, label: String?, showsTimes: Bool, printsJSON: Bool, output: LogOutput) {
    self.job = job
    self.stream = stream
    self.label = label
    self.showsTimes = showsTimes
    self.printsJSON = printsJSON
    self.output = output
  }

  /// - Parameter time: when the chunk was written; `nil` if unknown.
  mutating func print(_ bytes: [UInt8], at time: Timestamp?) {
    if printsJSON {
      var piece: JSONObject = ["stream": .string(stream), "data": .string(String(decoding: bytes, as: UTF8.self))]
      if String(validating: bytes, as: UTF8.self) == nil { piece["base64"] = .string(Base64.encode(bytes)) }
      if label != nil { piece["job"] = .string(job) }
      if showsTimes { piece["at"] = time.map { .string("\($0)") } ?? .null }
      output.write(Array((JSON.object(piece).text + "\n").utf8), toError: false)
    } else if label == nil && !showsTimes {
      output.write(bytes, toError: stream == "stderr")
    } else {
      if line.isEmpty { lineTime = time }
      let lines = line.add(bytes)
      guard let first = lines.first else { return }
      write([first], at: lineTime)
      write(Array(lines.dropFirst()), at: time)
      lineTime = time
    }
  }

  /// Prints a chunk whose stretches were written at different times.
  mutating func print(_ bytes: [UInt8], times: [(index: Int, at: Timestamp)]) {
    var rest = bytes[...]
    for (time, end) in zip(times, times.dropFirst().map { $0.index } + [bytes.count]) {
      let length = max(0, end - rest.startIndex)
      // A character that was written in two parts stays whole.
      let overhang = rest.dropFirst(length).prefix(3).prefix { $0 & 0xC0 == 0x80 }.count
      let stretch = rest.prefix(length + overhang)
      if !stretch.isEmpty { print(Array(stretch), at: time.at) }
      rest = rest.dropFirst(stretch.count)
    }
  }

  /// Flushes an unterminated last line at the end of the stream.
  mutating func end() { if let rest = line.end() { write([rest], at: lineTime) } }

  private func write(_ lines: [[UInt8]], at time: Timestamp?) {
    guard !lines.isEmpty else { return }
    output.write(Self.marked(lines, label: label, time: showsTimes ? .some(time) : nil), toError: stream == "stderr")
  }

  /// Joins lines, prefixing each with the time and the label.
  /// - Parameter time: `nil` omits the timestamp; `.some(nil)` prints a dash for an unknown one.
  static func marked(_ lines: [[UInt8]], label: String?, time: Timestamp??) -> [UInt8] {
    // Pad the dash to the width of a timestamp.
    let times = time.map { $0.map { "\($0)" } ?? "-" + String(repeating: " ", count: 23) }
    let linePrefix = Array([times, label?.printable()].compactMap { $0.map { "\($0)  " } }.joined().utf8)
    return lines.reduce(into: []) { $0 += linePrefix + $1 + [UInt8(ascii: "\n")] }
  }
}

/// Reassembles lines from chunks of bytes.
struct LineAssembly {
  /// The bytes after the last newline.
  private var rest: [UInt8] = []
  /// The size at which output without line breaks, such as a progress bar, is flushed as a line.
  static let maximumBytes = 65_536

  var isEmpty: Bool { rest.isEmpty }

  /// - Returns: the lines completed by `bytes`, without their newlines.
  mutating func add(_ bytes: [UInt8]) -> [[UInt8]] {
    var lines: [[UInt8]] = []
    var pieces = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    let last = pieces.removeLast()
    for piece in pieces {
      lines.append(rest + piece)
      rest = []
    }
    rest += last
    if rest.count >= Self.maximumBytes {
      lines.append(rest)
      rest = []
    }
    return lines
  }

  /// - Returns: the bytes after the last newline, if any.
  mutating func end() -> [UInt8]? {
    defer { rest = [] }
    return rest.isEmpty ? nil : rest
  }
}

/// Serializes writes from concurrent streams so that they do not interleave.
final class LogOutput: Sendable {
  private let lock = Mutex((hasOutput: false, hasErrors: false, endsLine: true))

  func write(_ bytes: [UInt8], toError: Bool) {
    lock.withLock { written in
      if toError { StandardStreams.error(bytes) } else { StandardStreams.out(bytes) }
      if toError { written.hasErrors = true } else { written.hasOutput = true }
      written.endsLine = bytes.last == UInt8(ascii: "\n")
    }
  }

  /// Warns about the order if both streams went to one terminal or file. Separate copies stay exact.
  func noteMixedStreams() {
    let written = lock.withLock { $0 }
    var (output, errors) = (stat(), stat())
    guard written.hasOutput, written.hasErrors, fstat(STDOUT_FILENO, &output) == 0, fstat(STDERR_FILENO, &errors) == 0,
      output.st_dev == errors.st_dev, output.st_ino == errors.st_ino
    else { return }
    if !written.endsLine { notice("\n") }
    notice("note: stdout and stderr are stored separately, so the order between them is lost\n")
  }

  /// Prints one of the program's own messages to standard error.
  func notice(_ text: String) { lock.withLock { _ in StandardStreams.error(text) } }
}
