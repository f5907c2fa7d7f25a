import Terminal

/// Streams a job's standard output while the command waits for it. Streaming starts after 300 ms; for a shorter job the
/// caller prints the result instead.
struct LiveCopy {
  private let node: NodeConnection
  /// The task that streams. Its result is the log stream, positioned after the last printed chunk; `nil` if it printed
  /// nothing.
  private let task: Task<JobLogStream?, Never>

  init(_ job: String, from node: NodeConnection) {
    self.node = node
    task = Task {
      var log = JobLogStream(job: job, name: "stdout")
      var printed: JobLogStream?
      try? await Task.sleep(for: .milliseconds(300))
      while !log.isAtEnd, !Task.isCancelled, let bytes = try? await log.next(from: node.silent, waits: true) {
        guard !bytes.isEmpty || log.gap > 0 else { continue }
        ProgressLine.wipeTerminal()
        Self.print(bytes, of: log, afterAttempt: printed?.attempt)
        printed = log
      }
      return printed
    }
  }

  /// Stops streaming.
  func cancel() async {
    task.cancel()
    _ = await task.value
  }

  /// Prints the rest, if streaming has begun; call it once the job has ended.
  /// - Returns: whether all output was printed; otherwise nothing was.
  /// - Throws: if the rest cannot be fetched.
  func finish() async throws(CommandFailure) -> Bool {
    task.cancel()
    guard var log = await task.value else { return false }
    // Use `node`, not `node.silent` as the task did. Each of the two clients first tries the endpoint that answered it
    // last: for `node` that is the one that just reported the job's end, while the one that streamed may hang by now.
    // A long poll would delay a failover by its length, so make one only after an empty response.
    var waits = false
    while !log.isAtEnd {
      let attempt = log.attempt
      let bytes = try await log.next(from: node, waits: waits)
      waits = bytes.isEmpty
      Self.print(bytes, of: log, afterAttempt: attempt)
    }
    return true
  }

  /// - Parameter attempt: the attempt whose output was printed last, if any.
  private static func print(_ bytes: [UInt8], of log: JobLogStream, afterAttempt attempt: Int64?) {
    if let attempt, attempt != log.attempt { StandardStreams.error(log.restartNotice) }
    if log.gap > 0 { StandardStreams.error("\n(\(log.gap) bytes omitted: the output exceeds jobs.max_output_bytes)\n") }
    StandardStreams.out(bytes)
  }
}
