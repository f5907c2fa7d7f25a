/// Takes a copy of all output, for `log.output_file`. It never blocks.
package protocol OutputSink: Sendable {
  /// - Parameter lines: masked, and each with its line feed.
  func append(_ lines: [UInt8], _ stream: LogStream, of origin: OutputOrigin)
}

/// Who wrote some output.
package enum OutputOrigin: Hashable, Sendable {
  /// The attempt is unknown for a peer's job that an older program has started.
  case job(JobID, runner: RunnerName, attempt: Int?)
  case service(String, runner: RunnerName, replica: Int)
}

/// The source of a line in a log.
package enum LogStream: String, Sendable {
  case stdout, stderr
  /// Written by the node: a start, an exit, a failed check or dropped output.
  case event
}
