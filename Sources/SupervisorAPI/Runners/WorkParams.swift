import ExactText
import JSONRPC
import Supervisor
import TLS

// Parses the requests and reports of remote workers.

extension Params {
  func workRequest(slots: Int = 100) throws(JSONRPCError) -> WorkRequest {
    var request = WorkRequest(runner: try name("runner"), worker: try name("worker"))
    request.executors = try executorNames()
    request.features = JobFeatures(
      names: try list("features", expected: "an array of strings") { $0.stringValue } ?? [])
    request.limit = Int(try int("max", in: 1...Int64(slots), default: 1))
    request.waitMilliseconds = 1000 * Int(try int("wait_seconds", in: 0...60, default: 0))
    return request
  }

  /// Parses the report of `work.finish`.
  /// - Parameter outputBytes: how much output may come with it.
  func report(outputBytes: Int) throws(JSONRPCError) -> AttemptReport {
    let (outcome, usage) = (try workOutcome(), try resourceUsage())
    let (output, advice) = (try inlineOutput(atMost: outputBytes), try failureAdvice())
    let fault: StartFault? = try choice("not_started")
    if fault != nil, outcome.isSuccess || optional("next") != nil {
      throw invalid("not_started", expected: "to come with error, and without next")
    }
    return AttemptReport(outcome, usage: usage, output: output, advice: advice, fault: fault)
  }

  /// Parses an element of the reports of `work.exchange`.
  func listedReport(outputBytes: Int) throws(JSONRPCError) -> AttemptReport {
    if try bool("released", default: false) {
      guard optional("success") == nil, optional("error") == nil else {
        throw invalid("released", expected: "to come without success and error")
      }
      return AttemptReport(.released)
    }
    var report = try report(outputBytes: outputBytes)
    if let value = optional("seconds") {
      guard let seconds = value.doubleValue, (0...1e9).contains(seconds) else {
        throw invalid("seconds", expected: "a number from 0 to 1e9")
      }
      report.duration = .microseconds(Int64(seconds * 1e6))
    }
    return report
  }

  func outputPiece() throws(JSONRPCError) -> OutputPiece {
    let encoding = try optionalString("encoding") ?? "utf-8"
    let isBase64 = encoding.isExactly("base64")
    guard isBase64 || encoding.isExactly("utf-8") else {
      throw invalid("encoding", expected: "\"utf-8\" or \"base64\"")
    }
    func bytes(_ name: String) throws(JSONRPCError) -> [UInt8] {
      let text = try optionalString(name) ?? ""
      guard isBase64 else { return Array(text.utf8) }
      guard let bytes = Base64.decode(text) else { throw invalid(name, expected: "base64 (RFC 4648, section 4)") }
      return bytes
    }
    var output = JobOutput(stdout: try bytes("stdout"), stderr: try bytes("stderr"))
    output.stdoutDropped = Int(try int("stdout_dropped", in: 0...(1 << 40), default: 0))
    output.stderrDropped = Int(try int("stderr_dropped", in: 0...(1 << 40), default: 0))
    // The bytes in this piece follow the dropped ones.
    if output.stdoutDropped > 0 { output.stdoutTailBytes = output.stdout.count }
    if output.stderrDropped > 0 { output.stderrTailBytes = output.stderr.count }
    return OutputPiece(
      number: try optionalInt("number", in: 0...OutputPiece.tailNumber) ?? OutputPiece.unnumbered, output: output)
  }

  private func inlineOutput(atMost limit: Int) throws(JSONRPCError) -> JobOutput? {
    guard optional("output") != nil else { return nil }
    guard optional("success") != nil else { throw invalid("output", expected: "to come with success") }
    let fields = try params("output")
    try fields.refuseOthers(than: ["stdout", "stderr", "encoding"])
    let output = try fields.outputPiece().output
    guard output.stdout.count + output.stderr.count <= limit else {
      throw invalid("output", expected: "at most \(limit) bytes; send more with work.output")
    }
    return output
  }

  private func resourceUsage() throws(JSONRPCError) -> ResourceUsage? {
    var microseconds: Int?
    if let value = optional("cpu_seconds") {
      guard let seconds = value.doubleValue, (0...1e12).contains(seconds) else {
        throw invalid("cpu_seconds", expected: "a number of seconds from 0 to 1e12")
      }
      microseconds = Int((seconds * 1e6).rounded())
    }
    return ResourceUsage(
      cpuMicroseconds: microseconds, peakMemoryBytes: try optionalInt("peak_memory_bytes", in: 0...(1 << 53)),
      masked: try maskCounts(), times: try outputTimes(), leftovers: try leftovers())
  }

  private func leftovers() throws(JSONRPCError) -> LeftoverProcesses? {
    guard optional("leftovers") != nil else { return nil }
    guard optional("success") != nil else { throw invalid("leftovers", expected: "to come with success") }
    let fields = try params("leftovers")
    try fields.refuseOthers(than: ["count", "names"])
    let names = try fields.list("names", expected: "an array of strings") { $0.stringValue } ?? []
    return LeftoverProcesses(count: Int(try fields.int("count", in: 1...(1 << 30), default: 1)), names: names)
  }

  private func outputTimes() throws(JSONRPCError) -> OutputTimes? {
    guard let value = optional("output_times") else { return nil }
    // One more than fits is enough to be refused.
    let rows = value.arrayValue?.prefix(OutputTimes.maximumMarks + 1).map { row -> [Int] in
      (row.arrayValue ?? []).prefix(4).map { Int($0.intValue ?? -1) }
    }
    guard let rows, let times = OutputTimes(rows) else {
      let shape = "[milliseconds, stdout offset, stderr offset]"
      throw invalid("output_times", expected: "at most \(OutputTimes.maximumMarks) arrays \(shape) that never decrease")
    }
    return times
  }

  private func maskCounts() throws(JSONRPCError) -> MaskCounts? {
    guard optional("masked") != nil else { return nil }
    let counts = try params("masked")
    try counts.refuseOthers(than: ["stdout", "stderr", "result"])
    func count(_ name: String) throws(JSONRPCError) -> Int { Int(try counts.int(name, in: 0...(1 << 40), default: 0)) }
    return MaskCounts(stdout: try count("stdout"), stderr: try count("stderr"), result: try count("result"))
  }

  private func failureAdvice() throws(JSONRPCError) -> FailureAdvice? {
    let names = ["retry", "retry_after_seconds", "decline_seconds"]
    guard let name = names.first(where: { optional($0) != nil }) else { return nil }
    for other in names + ["success", "next", "not_started"] where other != name && optional(other) != nil {
      throw invalid(name, expected: "to come with error, and without \(other)")
    }
    if name == "retry" { return try bool(name, default: false) ? .retry(after: nil) : .neverRetry }
    guard let seconds = optional(name)?.doubleValue, (0...Backoff.longest).contains(seconds) else {
      throw invalid(name, expected: "a number of seconds from 0 to \(Int(Backoff.longest))")
    }
    return name == "decline_seconds" ? .decline(patience: .seconds(seconds)) : .retry(after: .seconds(seconds))
  }

  private func workOutcome() throws(JSONRPCError) -> WorkOutcome {
    var outcome: WorkOutcome
    switch (try optionalString("success"), try optionalString("error")) {
    case (let text?, nil): outcome = WorkOutcome(.success(text))
    case (nil, let text?): outcome = WorkOutcome(.error(text))
    default: throw invalid("success", expected: "either success or error, a string")
    }
    if optional("exit_status") != nil {
      outcome.exitStatus = try int("exit_status", in: 0...255, default: 0)
    }
    outcome.cause = try choice("cause", expected: #""timeout" or "signal""#)
    return outcome
  }
}
