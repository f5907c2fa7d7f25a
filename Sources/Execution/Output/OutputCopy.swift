import JobModel

/// Passes the output of one attempt to a sink, in whole lines.
package struct OutputCopy {
  private let sink: any OutputSink
  private let origin: OutputOrigin
  private var stdout = LineAssembler()
  private var stderr = LineAssembler()

  /// Returns `nil` without a sink.
  package init?(to sink: (any OutputSink)?, of job: JobID, runner: RunnerName, attempt: Int?) {
    guard let sink else { return nil }
    (self.sink, origin) = (sink, .job(job, runner: runner, attempt: attempt))
  }

  package mutating func pass(_ bytes: [UInt8], isStderr: Bool) {
    send(isStderr ? stderr.pass(bytes) : stdout.pass(bytes), isStderr ? .stderr : .stdout)
  }

  /// Passes on a line that has no line feed yet.
  package mutating func endLine(isStderr: Bool) {
    send(isStderr ? stderr.finish() : stdout.finish(), isStderr ? .stderr : .stdout)
  }

  package mutating func finish() { for isStderr in [false, true] { endLine(isStderr: isStderr) } }

  package func note(_ event: String) { send(Array("\(event)\n".utf8), .event) }

  private func send(_ lines: [UInt8], _ stream: LogStream) {
    if !lines.isEmpty { sink.append(lines, stream, of: origin) }
  }
}
