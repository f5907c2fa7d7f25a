import ExactText
import JSONRPC
import Supervisor
import TLS

// `job.logs`: reads a range of a job's output, even while the job runs.

extension SupervisorAPI {
  private enum Stream: String, CaseIterable { case stdout, stderr }

  func logs(_ params: Params, _ call: APICall) async throws(JSONRPCError) -> JSON {
    let grant = try authenticator.admit(params, call)
    try params.refuseOthers(than: [
      "secret", "job_id", "attempt", "stream", "offset", "limit", "tail", "wait_seconds", "times",
    ])
    let wantsTimes = try params.bool("times", default: false)
    let id: JobID = try params.name("job_id")
    let isStdout = try params.choice("stream", expected: #""stdout" or "stderr""#) != Stream.stderr
    let offset = Int(try params.int("offset", in: 0...(1 << 40), default: 0))
    let limit = Int(try params.int("limit", in: 1...(1 << 20), default: 1 << 18))
    var request = OutputRequest(stdout: isStdout ? offset : nil, stderr: isStdout ? nil : offset, limit: limit)
    request.wanted = try params.optionalInt("attempt", in: 1...(1 << 31))
    request.tail = try params.optionalInt("tail", in: 0...(1 << 20))
    request.waitMilliseconds = Int(try params.int("wait_seconds", in: 0...60, default: 0)) * 1000
    try call.reserve(limit)
    defer { call.release(limit) }
    let answer = try await mapErrors { () async throws(SupervisorError) in
      try await registry.jobs.output(id, of: grant.jobs, request)
    }
    try authenticator.recheck(params, call)
    let part = isStdout ? answer.stdout : answer.stderr
    let (data, encoding, count) = Self.encoded(part.bytes[...], mayEndEarly: !answer.isFinal || !part.isAtEnd)
    let hasConsumedAll = part.isAtEnd && count == part.bytes.count
    var result: JSONObject = [
      "data": .string(data), "offset": .int(Int64(part.offset + count)), "eof": .bool(answer.isFinal && hasConsumedAll),
      "dropped": .int(Int64(part.dropped)), "encoding": .string(encoding),
      "attempt": .int(Int64(answer.attempt)),
    ]
    if answer.isFinal, hasConsumedAll, part.offset > 0 || MaskCounts.mayApply(to: part.bytes),
      // A job that was deleted meanwhile must not cost the reader the output.
      let masked = try? await registry.jobs.details(id, of: grant.jobs).history.masked(inAttempt: answer.attempt)
    {
      result["masked"] = .int(Int64(isStdout ? masked.stdout : masked.stderr))
    }
    if wantsTimes, count == 0 {
      result["times"] = .array([])
    } else if wantsTimes, let history = try? await registry.jobs.details(id, of: grant.jobs).history,
      let attempt = history.attempts.last(where: { $0.number == answer.attempt }), let times = attempt.outputTimes
    {
      let stretches = times.stretches(of: isStdout ? \.stdout : \.stderr, in: part.offset..<part.offset + count)
      result["times"] = .array(
        stretches.map { offset, milliseconds -> JSON in
          let time = Timestamp(milliseconds: attempt.startedAt.milliseconds + Int64(milliseconds))
          return ["index": .int(Int64(offset - part.offset)), "at": .time(time)]
        })
    }
    return .object(result)
  }

  /// Encodes output as text if it is UTF-8, otherwise as base64. `mayEndEarly` says that more output may follow; an
  /// incomplete last character is then left for the next read, unless it is all that `part` holds.
  /// - Returns: the data, the name of its encoding, and the number of bytes consumed.
  private static func encoded(_ part: ArraySlice<UInt8>, mayEndEarly: Bool) -> (String, String, Int) {
    var text = part
    // A UTF-8 character has at most 4 bytes, so try dropping up to 3.
    for _ in 0..<4 {
      if let string = String(validating: text, as: UTF8.self), !text.isEmpty || part.isEmpty {
        return (string, "utf-8", text.count)
      }
      guard mayEndEarly, !text.isEmpty else { break }
      text = text.dropLast()
    }
    return (Base64.encode(part), "base64", part.count)
  }
}
