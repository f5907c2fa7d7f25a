import JSONRPC
import Supervisor
import Synchronization
import TLS
import Terminal

/// Copies a job's stdout and stderr to the matching local streams, optionally following until the job ends.
struct JobLogCopy: Sendable {
  let node: NodeConnection
  /// `stdout`, `stderr`, or both.
  let streams: [String]
  let follows: Bool
  /// Whether each line shows when it was written.
  let showsTimes: Bool
  let printsJSON: Bool
  private let output = LogOutput()

  /// The parameters for the first chunk of each stream, which `run` takes as `prefetched`.
  func firstRequests(for job: String, tail: Int?, limit: Int) -> [JSON] {
    streams.map { name in
      var stream = JobLogStream(job: job, name: name, tail: tail)
      stream.wantsTimes = showsTimes
      return stream.request(limit: limit)
    }
  }

  /// Prints the selected streams of one job, concurrently.
  /// - Parameters:
  ///   - label: the prefix of each line when several jobs are followed.
  ///   - tail: the number of trailing lines to start with.
  ///   - attempt: prints the output of this attempt only.
  /// - Returns: the last attempt whose output was printed, and how many of the requested bytes were dropped.
  func run(
    _ job: String, label: String? = nil, tail: Int? = nil, attempt: Int64? = nil, prefetched: [String: JSON] = [:]
  ) async throws -> (attempt: Int64, missing: Int64) {
    let attempts = Attempts()
    let missing = try await withThrowingTaskGroup(of: Int64.self) { group -> Int64 in
      for name in streams {
        group.addTask {
          let printer = LogPrinter(
            job: job, stream: name, label: label, showsTimes: showsTimes, printsJSON: printsJSON, output: output)
          var stream = JobLogStream(job: job, name: name, tail: tail, wanted: attempt)
          stream.prefetched = prefetched[name]
          return try await copy(stream, by: printer, attempts)
        }
      }
      var missing: Int64 = 0
      while let count = try await group.next() { missing += count }
      return missing
    }
    if let attempt, attempts.last < attempt {
      throw CommandFailure.failed(
        "job \(job) has had no attempt \(attempt) so far",
        hints: ["`hero-supervisor job show \(shellWord(job))` shows its attempts"])
    }
    if !follows, attempts.lacksTimes.load(ordering: .relaxed) {
      notice("note: job \(job) has no times: its attempt is still running, was lost, or ran on an older version\n")
    }
    return (attempts.last, missing)
  }

  /// Prints one stream to its end, and returns how many of its bytes were dropped.
  private func copy(
    _ stream: JobLogStream, by printer: LogPrinter, _ attempts: Attempts
  ) async throws(CommandFailure) -> Int64 {
    var missing: Int64 = 0
    var (stream, printer) = (stream, printer)
    // With `--timestamps`, first read the existing output without waiting. It gets its recorded times or a dash,
    // because it may have been written long before it was received.
    var isCatchingUp = showsTimes
    stream.wantsTimes = showsTimes
    while !stream.isAtEnd {
      let bytes = try await stream.next(from: node, waits: follows && !isCatchingUp)
      if bytes.isEmpty { (isCatchingUp, stream.wantsTimes) = (false, false) }
      if attempts.recordAndDetectRestart(stream.attempt) { reportNewAttempt(stream) }
      missing += stream.gap
      if stream.gap > 0, follows {
        let start = printer.label.map { "\($0)  " } ?? "\n"
        output.notice(
          "\(start)(\(stream.gap) bytes of \(stream.name) omitted: the output exceeds jobs.max_output_bytes)\n")
      }
      if bytes.isEmpty {
        if !follows { break }
      } else if !stream.times.isEmpty {
        printer.print(bytes, times: stream.times)
      } else {
        printer.print(bytes, at: isCatchingUp ? nil : .now)
        if isCatchingUp { attempts.lacksTimes.store(true, ordering: .relaxed) }
      }
    }
    printer.end()
    if stream.name == "stdout", stream.masked > 0, printer.label == nil {
      output.notice(maskWarning(job: stream.job, count: stream.masked))
    }
    return missing
  }

  private func reportNewAttempt(_ stream: JobLogStream) {
    if printsJSON {
      let job: JSONObject = ["job": .string(stream.job), "attempt": .int(stream.attempt)]
      output.write(Array((JSON.object(job).text + "\n").utf8), toError: false)
    } else {
      output.notice(stream.restartNotice)
    }
  }

  /// Prints a line that has already been fetched.
  func print(_ line: [UInt8], of job: String, label: String, stream: String) {
    var printer = LogPrinter(
      job: job, stream: stream, label: label, showsTimes: false, printsJSON: printsJSON, output: output)
    printer.print(line, at: nil)
  }

  /// Prints one of the program's own messages to standard error.
  func notice(_ text: String) { output.notice(text) }

  /// Fails, or warns, if the node has dropped bytes of a job's output.
  func report(missing: Int64, of job: String, allowsPartial: Bool) throws(CommandFailure) {
    guard missing > 0 else { return }
    let failure = CommandFailure.truncated(job, missing: missing)
    guard allowsPartial else { throw failure }
    notice(failure.asWarning)
  }

  /// Call it after the last output.
  func finish() { output.noteMixedStreams() }

  /// Tracks the latest attempt seen on any of a job's streams.
  private final class Attempts: Sendable {
    private let seen = Mutex<Int64>(0)
    let lacksTimes = Atomic(false)

    var last: Int64 { seen.withLock(\.self) }

    /// Records `attempt`, and returns whether it supersedes one seen earlier.
    func recordAndDetectRestart(_ attempt: Int64) -> Bool {
      seen.withLock { last in
        defer { last = max(last, attempt) }
        return last > 0 && attempt > last
      }
    }
  }
}

/// One stream of a job, read piece by piece by `job.logs`.
struct JobLogStream {
  let job: String
  /// `stdout` or `stderr`.
  let name: String
  private var offset: Int64 = 0
  private(set) var isAtEnd = false
  /// The attempt whose output is being read; 0 until the node has reported one.
  private(set) var attempt: Int64 = 0
  /// The number of bytes missing between the previous chunk and the latest one. The node dropped them because the
  /// output exceeds `jobs.max_output_bytes`.
  private(set) var gap: Int64 = 0
  /// How many bytes of the stream the node no longer has. A reader that kept up may have received them.
  private(set) var dropped: Int64 = 0
  /// At the end: how often a secret was replaced in the stream.
  private(set) var masked: Int64 = 0
  var wantsTimes = false
  /// The response to the first request, if the caller has it.
  var prefetched: JSON?
  /// When the stretches of the latest chunk were written; empty if that is unknown.
  private(set) var times: [(index: Int, at: Timestamp)] = []
  /// The number of trailing lines to start with.
  private var tail: Int?
  /// The attempt whose output is wanted; `nil` for the last.
  private let wanted: Int64?
  /// The size of a request. A full response may be up to three bytes shorter, to end at a character boundary.
  fileprivate static let chunkBytes = 1 << 18

  init(job: String, name: String, tail: Int? = nil, wanted: Int64? = nil) {
    self.job = job
    self.name = name
    self.tail = tail
    self.wanted = wanted
  }

  /// The line for standard error when the output of a new attempt follows that of an earlier one.
  var restartNotice: String {
    "hero-supervisor: job \(job) was started again (attempt \(attempt)); its output restarts\n"
  }

  /// The next bytes; none when there are none yet, or when the stream is at its end.
  ///
  /// A new attempt is read from its beginning.
  /// - Parameter waits: whether to wait up to 10 s for new output.
  mutating func next(from node: NodeConnection, waits: Bool = false) async throws(CommandFailure) -> [UInt8] {
    var answer = if let known = prefetched.take() { known } else { try await fetchChunk(from: node, waits: waits) }
    if let reported = answer["attempt"]?.intValue, reported != attempt {
      attempt = reported
      if offset > 0 {
        offset = 0
        answer = try await fetchChunk(from: node)
      }
    }
    guard case .string(let data)? = answer["data"] else { throw .unexpected("job.logs", answer) }
    let isEncoded = answer["encoding"] == .string("base64")
    guard let bytes = isEncoded ? Base64.decode(data) : Array(data.utf8) else { throw .unexpected("job.logs", answer) }
    let end = answer["offset"]?.intValue ?? offset + Int64(bytes.count)
    // A chunk that starts after the requested offset means that the node dropped output, unless `tail` skipped it.
    gap = tail == nil ? max(0, end - Int64(bytes.count) - offset) : 0
    dropped = answer["dropped"]?.intValue ?? 0
    masked = answer["masked"]?.intValue ?? 0
    times = (answer["times"]?.elements ?? []).compactMap { entry -> (index: Int, at: Timestamp)? in
      guard let index = entry["index"]?.intValue, let time = Timestamp(rfc3339: entry[cell: "at"]) else { return nil }
      return (min(max(Int(index), 0), bytes.count), time)
    }
    // Fewer lines than requested, although they are not the first: the lines before them were dropped.
    if let tail, end > bytes.count, bytes.count < Self.chunkBytes - 3,
      bytes.dropLast().count(where: { $0 == UInt8(ascii: "\n") }) + 1 < tail
    {
      gap = dropped
    }
    (offset, tail) = (end, nil)
    isAtEnd = answer["eof"] == .bool(true)
    return bytes
  }

  private func fetchChunk(from node: NodeConnection, waits: Bool = false) async throws(CommandFailure) -> JSON {
    try await node.call("job.logs", request(waits: waits))
  }

  fileprivate func request(waits: Bool = false, limit: Int = chunkBytes) -> JSON {
    var request: JSONObject = [
      "job_id": .string(job), "stream": .string(name), "offset": .int(offset), "limit": .int(Int64(limit)),
    ]
    if waits { request["wait_seconds"] = 10 }
    if let tail { request["tail"] = .int(Int64(tail)) }
    if let wanted { request["attempt"] = .int(wanted) }
    if wantsTimes { request["times"] = true }
    return .object(request)
  }
}
