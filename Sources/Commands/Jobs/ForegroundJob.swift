import ArgumentParser
import EventLoop
import Glibc
import JSONRPC
import Supervisor
import Synchronization
import TLS
import Terminal

/// Waits for a job's result while showing progress and handling Ctrl-C, then maps the outcome to an exit status.
struct ForegroundJob {
  let node: NodeConnection
  let id: String
  let options: ForegroundOptions
  /// Whether this command creates the job, and does not only wait for it.
  let isNew: Bool
  let console = JobConsole()

  private var printsJSON: Bool { options.printsJSON }

  /// Makes the call, prints the output, and throws if the job did not complete or its output is partial.
  func run(_ method: String, _ params: JSON) async throws {
    let interrupt = Interrupt(self)
    await interrupt.install()
    let (output, errors) = (startCopy("stdout"), startCopy("stderr"))
    let progress = Task { if StandardStreams.errorIsTerminal { await showProgress() } else { await watchStart() } }
    let outcome = await Result.of { () async throws(CommandFailure) in try await node.result(of: method, params) }
    // An unknown id may name an array or a pipeline, for which the caller continues to wait.
    let isUnknown = if case .failure(let error) = outcome { error.code == ErrorCode.notFound } else { false }
    defer { interrupt.isWaiting.store(isUnknown, ordering: .relaxed) }
    progress.cancel()
    output.cancel()
    errors.cancel()
    await progress.value
    // From here on use `node`, not `node.silent`. Each client first tries the endpoint that responded to it last: for
    // `node` that is the one that just reported the job's end, while the one that streamed may hang by now.
    let (stdout, stderr) = (await output.value, await errors.value)
    switch outcome {
    case .success(let result):
      if method == "job.result", !printsJSON, stdout.log.attempt == 0, result["success"]?.stringValue?.isEmpty != false
      {
        try await printSteps()
      }
      if result["success"]?.stringValue != nil { return try await reportSuccess(result, stdout, stderr) }
      guard let error = result["error"]?.stringValue else { throw CommandFailure.unexpected(method, result) }
      let status = await reportFailure(error, of: params["job"], stdout, stderr)
      // Shells report death by a signal as 128 plus its number.
      throw ExitCode(interrupt.signal.map { 128 + $0 } ?? status.rawValue)
    case .failure(let error):
      if error.code == ErrorCode.responseTooBig, try await node.status(ofJob: id) == "completed" {
        return try await reportSuccess(.null, stdout, stderr)
      }
      throw error.status == .unreachable ? withResumeHint(error) : error
    }
  }

  /// Prints the steps' output if the job is a template's run, which has none of its own.
  private func printSteps() async throws {
    guard let run = RunLogs(job: try? await node.details(ofJob: id)) else { return }
    let copy = JobLogCopy(
      node: node, streams: ["stdout", "stderr"], follows: false, showsTimes: false, printsJSON: false)
    try await run.print(by: copy, allowsPartial: options.acceptsPartial)
  }

  private func startCopy(_ stream: String) -> Task<LiveCopy, Never> {
    let copy = LiveCopy(stream, of: id, to: console)
    return Task { printsJSON ? copy : await copy.streaming(from: node.silent) }
  }

  /// - Parameter response: null if the result was too large for one.
  private func reportSuccess(_ response: JSON, _ stdout: LiveCopy, _ stderr: LiveCopy) async throws {
    var stdout = stdout
    let result = try await ExactResult.restore(response["success"]?.stringValue, &stdout, from: node)
    // The log counts if it was printed, or stands in for the result.
    let masked = max(response["masked"]?.intValue ?? 0, stdout.hasPrinted || response.isNull ? stdout.log.masked : 0)
    if printsJSON {
      var object: JSONObject = ["job_id": .string(id), "status": "completed"]
      object["success"] = .string(String(decoding: result.bytes, as: UTF8.self))
      if String(validating: result.bytes, as: UTF8.self) == nil {
        object["base64"] = .string(Base64.encode(result.bytes))
      }
      if result.missing > 0 { object["truncated"] = true }
      if masked > 0 { object["masked"] = .int(masked) }
      StandardStreams.out(json: .object(object))
    } else {
      stdout.print(result: result.bytes)
      await finish(stderr)
    }
    let coversLog = Int64(result.bytes.count - stdout.bytes.count) + result.missing == stdout.missing
    let missing = max(result.missing, stdout.hasPrinted && !coversLog ? stdout.missing : 0)
    guard let failure = CommandFailure.partial(id, missing: missing, masked: masked) else { return }
    if options.acceptsPartial { return console.notice(failure.asWarning) }
    console.notice(failure.rendered)
    throw ExitCode(ExitStatus.failed.rawValue)
  }

  /// - Parameter job: what the command has submitted, if anything.
  private func reportFailure(_ error: String, of job: JSON?, _ stdout: LiveCopy, _ stderr: LiveCopy) async
    -> Terminal.ExitStatus
  {
    let status = (try? await node.status(ofJob: id)) ?? "failed"
    if printsJSON {
      StandardStreams.out(json: ["job_id": .string(id), "status": .string(status), "error": .string(error)])
    } else {
      await finish(stdout)
      let reason = Self.reason(in: error, after: await finish(stderr))
      let saysTimeout = MessageText.cause(ofJobError: reason) == .timeout
      let text = status != "timeout" ? "failed: \(reason)" : saysTimeout ? reason : "timed out: \(reason)"
      var hint = job?["payload"]?.stringValue.flatMap { LocalFileHint.text(payload: $0, error: error) }
      if job?["after"] != nil, let details = try? await node.silent.details(ofJob: id) {
        hint = await OtherNodeHint.text(for: details, on: node) ?? hint
      }
      console.notice(CommandFailure.failed("job \(id) \(text)", hints: hint.map { [$0] } ?? []).rendered)
    }
    return status == "timeout" ? .timeout : .failed
  }

  /// Prints the rest of a stream that does not affect the exit status, and warns if it is incomplete.
  /// - Returns: what the last attempt wrote to it.
  @discardableResult
  private func finish(_ copy: LiveCopy) async -> [UInt8] {
    var copy = copy
    var problem: String?
    do throws(CommandFailure) {
      try await copy.readToEnd(from: node)
      if copy.missing > 0 { problem = "is truncated: \(copy.missing) bytes beyond jobs.max_output_bytes were dropped" }
    } catch {
      problem = "may be incomplete: \(error.message)"
    }
    copy.printRest()
    if let problem { console.notice("warning: \(copy.log.name) of job \(id) \(problem)".printableBelow + "\n") }
    if copy.log.name == "stdout", copy.log.masked > 0 { console.notice(maskWarning(job: id, count: copy.log.masked)) }
    return copy.bytes
  }

  /// Removes the excerpt of standard error with which a process's error ends, if it has just been printed.
  static func reason(in error: String, after stderr: [UInt8]) -> String {
    var printed = String(decoding: stderr.suffix(2 * error.utf8.count + 4096), as: UTF8.self)
    while printed.last?.isWhitespace == true { printed.removeLast() }
    // A worker's traceback ends with the whole error, which is no excerpt.
    guard !printed.isEmpty, !printed.hasSuffix(error) else { return error }
    let colon = error.ranges(of: ": ").first { printed.hasSuffix(error[$0.upperBound...].trimmingPrefix("… ")) }
    return colon.map { String(error[..<$0.lowerBound]) } ?? error
  }

  /// Adds a hint on how to resume waiting, because the user may not know the generated job id.
  private func withResumeHint(_ failure: CommandFailure) -> CommandFailure {
    var failure = failure
    if !failure.isUnsent {
      failure.hints.append("resume waiting with `hero-supervisor job result \(shellWord(id))`")
    }
    return failure
  }

  /// Without a progress line, only warns if the job cannot start.
  private func watchStart() async {
    var waiting = WaitingReason(warningOn: console)
    repeat {
      await waiting.check(id, on: node)
      try? await Task.sleep(for: WaitingReason.interval)
    } while !Task.isCancelled && !waiting.hasStarted
  }

  /// Redraws the progress line ten times a second and asks for the job's status once a second.
  private func showProgress() async {
    let clock = ContinuousClock()
    let start = clock.now
    var status = "starting"
    var lastPoll = start
    var waiting = WaitingReason(warningOn: console)
    // Show no progress line for a job that ends within 300 ms.
    try? await Task.sleep(for: .milliseconds(300))
    while !Task.isCancelled {
      if status == "starting" || lastPoll.duration(to: clock.now) > .seconds(1) {
        lastPoll = clock.now
        status = (try? await node.status(ofJob: id, timeout: .seconds(2))) ?? status
        if Task.isCancelled { break }
      }
      let reason = await waiting.check(["created", "queued"].contains(status) ? id : nil, on: node)
      let state = "\(status), \(ProgressLine.elapsed(start.duration(to: clock.now)))"
      // A UUID and a reason do not fit on one line.
      console.showProgress(reason.map { "\(state): \($0)" } ?? "job \(id): \(state)")
      try? await Task.sleep(for: .milliseconds(100))
    }
    console.clearProgress()
  }
}

/// Handles signals while waiting for a job. They stop the job or only the wait, as `ForegroundOptions` says.
/// A second signal exits immediately.
private final class Interrupt: Sendable {
  private let job: ForegroundJob
  /// The first signal received, or 0.
  private let firstSignal = Atomic<Int32>(0)
  /// The handlers outlive the wait, into the download of the artifacts.
  let isWaiting = Atomic(true)

  init(_ job: ForegroundJob) { self.job = job }

  var signal: Int32? {
    let signal = firstSignal.load(ordering: .relaxed)
    return signal == 0 ? nil : signal
  }

  func install() async {
    for signal in job.options.signals {
      await job.node.onSignal(signal) { self.interrupted(signal) }
    }
  }

  private func interrupted(_ signal: Int32) {
    guard isWaiting.load(ordering: .relaxed) else {
      let hint = "download its artifacts with `hero-supervisor job artifacts \(shellWord(job.id))`"
      job.console.notice(
        CommandFailure(message: "interrupted after the job had ended", hints: [hint], status: .interrupted).rendered)
      exit(128 + signal)
    }
    let isFirst = firstSignal.compareExchange(expected: 0, desired: signal, ordering: .relaxed).exchanged
    guard isFirst, job.options.stopsJob(isNew: job.isNew) else {
      job.console.notice(
        CommandFailure(
          message: "stopped waiting; the job continues",
          hints: [
            "check it with `hero-supervisor job status \(shellWord(job.id))`",
            "wait for it with `hero-supervisor job result \(shellWord(job.id))`",
            "stop it with `hero-supervisor job stop \(shellWord(job.id))`",
          ], status: .interrupted
        ).rendered)
      exit(128 + signal)
    }
    job.console.notice("hero-supervisor: stopping the job; Ctrl-C again to stop waiting\n")
    Task { [job] in
      do throws(CommandFailure) { try await job.node.stopAfterInterrupt(job.id) } catch {
        job.console.notice(error.rendered)
        exit(128 + signal)
      }
    }
  }
}

extension NodeConnection {
  /// Stops a job or a template's run, unless it has ended. It does not wait out an outage, since the user wants to leave.
  func stopAfterInterrupt(_ id: String) async throws(CommandFailure) {
    // The call that creates the job may still be in flight.
    let deadline = ContinuousClock.now + .seconds(2)
    while true {
      do throws(CommandFailure) {
        _ = try await silent.call("job.stop", ["job_id": .string(id)])
        return
      } catch {
        if error.code == ErrorCode.wrongState { return }
        guard error.code == ErrorCode.notFound, ContinuousClock.now < deadline else {
          throw .failed(
            "cannot stop job \(id), which may continue: \(error.message)",
            hints: ["stop it with `hero-supervisor job stop \(shellWord(id))`"])
        }
      }
      try? await Task.sleep(for: .milliseconds(50))
    }
  }
}
