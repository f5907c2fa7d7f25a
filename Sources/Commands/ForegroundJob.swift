import ArgumentParser
import EventLoop
import Glibc
import JSONRPC
import Synchronization
import Terminal

/// Waits for a job's result while showing progress and handling Ctrl-C, then maps the outcome to an exit status.
struct ForegroundJob {
  let node: NodeConnection
  let id: String
  let printsJSON: Bool
  let stopsOnInterrupt: Bool

  /// Makes the call, prints the result, and throws the exit status of a job that did not complete.
  func run(_ method: String, _ params: JSON) async throws {
    let interrupt = Interrupt(self)
    await interrupt.install()
    let copy = printsJSON ? nil : LiveCopy(id, from: node)
    let progress = StandardStreams.errorIsTerminal ? Task { [id, node] in await Self.showProgress(of: id, node) } : nil
    let outcome = await Result.of { () async throws(CommandFailure) in try await node.call(method, params) }
    progress?.cancel()
    await progress?.value
    switch outcome {
    case .success(let result):
      try await report(result, after: interrupt.signal, isPrinted: await copy?.finish() == true)
    case .failure(let error):
      if error.code == ErrorCode.responseTooBig {
        return try await printLongOutput(error, isPrinted: copy?.finish() == true)
      }
      await copy?.cancel()
      throw error.status == .unreachable ? withResumeHint(error) : error
    }
  }

  /// Prints the job's result, and throws the exit status if the job did not complete.
  /// - Parameters:
  ///   - signal: the signal that made this command stop the job, if any.
  ///   - isPrinted: whether the output has already been streamed.
  private func report(_ result: JSON, after signal: Int32?, isPrinted: Bool) async throws {
    if case .string(let output)? = result["success"] {
      if printsJSON {
        printJSON(status: "completed", key: "success", output)
      } else if !isPrinted {
        StandardStreams.out(try await exactBytes(output))
      }
      return
    }
    guard case .string(let error)? = result["error"] else { throw CommandFailure.unexpected("the job", result) }
    let status = (try? await node.status(ofJob: id)) ?? "failed"
    if printsJSON {
      printJSON(status: status, key: "error", error)
    } else {
      // The output often explains the failure better than the error does.
      if !isPrinted { await printOutput() }
      let text = status == "timeout" ? "job \(id) ran into its timeout: \(error)" : "job \(id) failed: \(error)"
      StandardStreams.error("hero-supervisor: \(text.printableBelow)\n")
    }
    // Shells report death by a signal as 128 plus its number.
    if let signal { throw ExitCode(128 + signal) }
    throw ExitCode((status == "timeout" ? ExitStatus.timeout : .failed).rawValue)
  }

  /// Prints what the job wrote to standard output, as far as the node still has it.
  private func printOutput() async {
    var log = JobLogStream(job: id, name: "stdout")
    while !log.isAtEnd {
      guard let bytes = try? await log.next(from: node), !bytes.isEmpty || log.isAtEnd else { return }
      StandardStreams.out(bytes)
    }
  }

  /// Prints, in chunks, output that is too long for one response.
  ///
  /// `refusal` is the node's error for the oversized response. It is thrown if the job did not complete, or if JSON is
  /// wanted, which needs the whole result at once.
  private func printLongOutput(_ refusal: CommandFailure, isPrinted: Bool) async throws {
    let status = try await node.status(ofJob: id)
    guard status == "completed", !printsJSON else { throw refusal }
    if isPrinted { return }
    var log = JobLogStream(job: id, name: "stdout")
    while !log.isAtEnd { StandardStreams.out(try await log.next(from: node)) }
  }

  /// Adds a hint on how to resume waiting, because the user may not know the generated job id.
  private func withResumeHint(_ failure: CommandFailure) -> CommandFailure {
    var failure = failure
    // "cannot reach" is the message for `ClientError.cannotConnect`: the call was never sent, so it needs no hint.
    if !failure.message.hasPrefix("cannot reach") {
      failure.hints.append("once a node is back, `hero-supervisor job result \(id)` waits for the job again")
    }
    return failure
  }

  /// Returns the job's exact output. Replacement characters in the result may stand for invalid UTF-8, so in that case
  /// this fetches the original bytes from `job.logs`.
  private func exactBytes(_ output: String) async throws -> [UInt8] {
    let text = Array(output.utf8)
    guard output.unicodeScalars.contains("\u{FFFD}") else { return text }
    var log = JobLogStream(job: id, name: "stdout")
    var bytes: [UInt8] = []
    repeat {
      guard let next = try? await log.next(from: node), !next.isEmpty || log.isAtEnd else { return text }
      bytes += next
    } while !log.isAtEnd
    return log.missing == 0 ? bytes : text
  }

  private func printJSON(status: String, key: String, _ value: String) {
    StandardStreams.out(json: ["job_id": .string(id), "status": .string(status), key: .string(value)])
  }

  /// Redraws the progress line ten times a second and asks for the job's status once a second.
  private static func showProgress(of id: String, _ node: NodeConnection) async {
    var line = ProgressLine()
    let clock = ContinuousClock()
    let start = clock.now
    var status = "starting"
    var lastPoll = start
    // Show no progress line for a job that ends within 300 ms.
    try? await Task.sleep(for: .milliseconds(300))
    while !Task.isCancelled {
      if status == "starting" || lastPoll.duration(to: clock.now) > .seconds(1) {
        lastPoll = clock.now
        status = (try? await node.status(ofJob: id, timeout: .seconds(2))) ?? status
        if Task.isCancelled { break }
      }
      line.show("job \(id): \(status), \(ProgressLine.elapsed(start.duration(to: clock.now)))")
      try? await Task.sleep(for: .milliseconds(100))
    }
    line.clear()
  }
}

/// Handles signals while waiting for a job. Ctrl-C stops waiting; with `--stop-on-interrupt` it stops the job, as do
/// SIGHUP (closed terminal) and SIGTERM (service manager). A second signal exits immediately.
private final class Interrupt: Sendable {
  private let job: ForegroundJob
  /// The first signal received, or 0.
  private let firstSignal = Atomic<Int32>(0)

  init(_ job: ForegroundJob) { self.job = job }

  var signal: Int32? {
    let signal = firstSignal.load(ordering: .relaxed)
    return signal == 0 ? nil : signal
  }

  func install() async {
    for signal in job.stopsOnInterrupt ? [SIGINT, SIGTERM, SIGHUP] : [SIGINT] {
      await job.node.onSignal(signal) { self.interrupted(signal) }
    }
  }

  private func interrupted(_ signal: Int32) {
    let isFirst = firstSignal.compareExchange(expected: 0, desired: signal, ordering: .relaxed).exchanged
    ProgressLine.wipeTerminal()
    guard isFirst, job.stopsOnInterrupt else {
      StandardStreams.error(
        CommandFailure(
          message: "stopped waiting; the job continues",
          hints: [
            "look at it with `hero-supervisor job status \(job.id)`",
            "wait for it with `hero-supervisor job result \(job.id)`",
            "stop it with `hero-supervisor job stop \(job.id)`",
          ], status: .interrupted
        ).rendered)
      exit(128 + signal)
    }
    StandardStreams.error("hero-supervisor: stopping the job; Ctrl-C again to stop waiting\n")
    Task { [job] in
      do throws(CommandFailure) { _ = try await job.node.call("job.stop", ["job_id": .string(job.id)]) } catch {
        StandardStreams.error(error.rendered)
        exit(128 + signal)
      }
    }
  }
}
