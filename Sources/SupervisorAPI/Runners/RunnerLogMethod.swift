import JSONRPC
import Supervisor

// `get_runner_logs`: the most recent output lines of a runner's jobs.

extension SupervisorAPI {
  /// How many of the newest jobs are searched.
  private static let maximumLogJobs = 100
  /// The search stops after reading this many bytes.
  private static let maximumLogBytes = 8 << 20

  func runnerLogs(_ params: Params, _ call: APICall) async throws(JSONRPCError) -> JSON {
    let grant = try authenticator.admit(params, call)
    let name: RunnerName = try params.name("actor_id")
    try grant.require(name)
    let count = Int(try params.int("lines", in: 1...1000, default: 100))
    guard try !params.bool("follow", default: false) else {
      throw params.invalid("follow", expected: "false; use job.subscribe to follow output")
    }
    guard registry.runners.isKnown(name) else { throw .notFound("runner", name.rawValue) }
    let reservation = count * LogLine.limit
    try call.reserve(reservation)
    defer { call.release(reservation) }

    var query = JobQuery(limit: Self.maximumLogJobs, maximumBytes: JobListing.pageBytes, parts: [])
    query.runner = name
    let page = try await mapErrors { () async throws(SupervisorError) in try await registry.lists.query(query) }
    call.add(unreachable: page.unreachable)
    var lines: [JSON] = []
    var bytesRead = 0
    var rest = page.jobs.filter { $0.attempt > 0 }[...]
    // The newest job often has enough lines. If not, more and more jobs are read at a time.
    var width = 1
    while !rest.isEmpty, lines.count < count, bytesRead < Self.maximumLogBytes {
      let (jobs, wanted) = (Array(rest.prefix(width)), count - lines.count)
      let logs = await jobs.concurrentMap(on: registry.loop) { job in
        await Result.of { () async throws(JSONRPCError) in try await lastLines(wanted, of: job, grant.jobs) }
      }
      for log in logs where lines.count < count && bytesRead < Self.maximumLogBytes {
        let (written, bytes) = try log.get()
        lines = written.suffix(count - lines.count) + lines
        bytesRead += bytes
      }
      (rest, width) = (rest.dropFirst(width), min(width * 4, 16))
    }
    return .array(lines)
  }

  /// The last lines of each of a job's streams, and how many bytes were read for them.
  private func lastLines(_ count: Int, of job: JobRecord, _ scope: JobScope) async throws(JSONRPCError) -> ([JSON], Int)
  {
    var (written, bytesRead) = ([JSON](), 0)
    for level in LogLine.Level.allCases {
      do throws(SupervisorError) {
        let (last, bytes) = try await lastLines(count, of: job, level, scope)
        written += last.map { $0.json(of: job, level) }
        bytesRead += bytes
      } catch {
        switch error {
        // The job was deleted after the query, and its id may now belong to a job that the key may not see.
        case .store(.notFound), .outOfScope: break
        default: throw JSONRPCError(error)
        }
      }
    }
    return (written, bytesRead)
  }

  /// The last lines that a job wrote to one stream in its last attempt, and how many bytes were read for them.
  private func lastLines(
    _ count: Int, of job: JobRecord, _ level: LogLine.Level, _ scope: JobScope
  ) async throws(SupervisorError) -> ([LogLine], Int) {
    var request = OutputRequest(
      stdout: level == .info ? 0 : nil, stderr: level == .error ? 0 : nil, limit: 1 << 18)
    request.wanted = job.attempt
    request.tail = count
    var lines: [LogLine] = []
    var line = LogLine()
    var bytesRead = 0
    while true {
      let part = try await registry.jobs.output(job.job.id, of: scope, request)
      let stream = level == .info ? part.stdout : part.stderr
      for piece in stream.bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).enumerated() {
        if piece.offset > 0 {
          lines.append(line)
          line = LogLine()
        }
        line.append(piece.element)
      }
      bytesRead += stream.bytes.count
      guard !stream.isAtEnd, !stream.bytes.isEmpty, bytesRead < Self.maximumLogBytes else { break }
      request.tail = nil
      let next = stream.offset + stream.bytes.count
      if level == .info { request.stdout = next } else { request.stderr = next }
    }
    if line.length > 0 { lines.append(line) }
    return (lines.suffix(count), bytesRead)
  }
}

/// A line of output, truncated to `limit` bytes.
private struct LogLine {
  /// The level reported for stdout and for stderr, in response order.
  enum Level: String, CaseIterable { case info, error }

  /// The maximum number of bytes kept per line.
  static let limit = 4096

  private var keptBytes: [UInt8] = []
  /// The length of the line in bytes before truncation.
  private(set) var length = 0

  mutating func append(_ bytes: ArraySlice<UInt8>) {
    keptBytes += bytes.prefix(Self.limit - keptBytes.count)
    length += bytes.count
  }

  func json(of job: JobRecord, _ level: Level) -> JSON {
    var text = String(decoding: keptBytes, as: UTF8.self)
    if length > keptBytes.count { text += "… (\(length) bytes)" }
    return [
      "timestamp": .time(job.startedAt ?? job.updatedAt), "level": .string(level.rawValue), "message": .string(text),
      "job_id": .string(job.job.id.rawValue), "attempt": .int(Int64(job.attempt)),
    ]
  }
}
