import Terminal

/// Copies one output stream of a foreground job. It keeps the bytes of the latest attempt, so that they can be compared
/// with the job's result.
struct LiveCopy: Sendable {
  private(set) var log: JobLogStream
  private let console: JobConsole
  private var attempt: Int64 = 0
  private(set) var bytes: [UInt8] = []
  /// How many bytes of the attempt the node dropped before they could be read.
  private(set) var missing: Int64 = 0
  private var printedCount = 0
  private(set) var hasPrinted = false

  init(_ stream: String, of job: String, to console: JobConsole) {
    log = JobLogStream(job: job, name: stream)
    self.console = console
  }

  /// Prints output as it arrives, until the task is cancelled. Starts after 300 ms, which spares short jobs the calls.
  /// - Returns: the copy, positioned after what it printed.
  func streaming(from node: NodeConnection) async -> LiveCopy {
    var copy = self
    try? await Task.sleep(for: .milliseconds(300))
    while !copy.log.isAtEnd, !Task.isCancelled {
      do throws(CommandFailure) {
        _ = try await copy.read(from: node, waits: true)
        copy.printRest()
      } catch {
        // The job may not exist yet, or its node may be restarting. The call that waits for it reports lasting errors.
        try? await Task.sleep(for: .seconds(1))
      }
    }
    return copy
  }

  /// Fetches the remaining output of a job that has ended, without printing it.
  mutating func readToEnd(from node: NodeConnection) async throws(CommandFailure) {
    // A long poll would delay a failover by its length, so make one only after an empty response.
    var waits = false
    while !log.isAtEnd { waits = try await read(from: node, waits: waits) == 0 }
  }

  /// Prints what has been read but not printed.
  mutating func printRest() {
    console.write(Array(bytes[printedCount...]), of: log)
    printedCount = bytes.count
    if printedCount > 0 { hasPrinted = true }
  }

  /// Prints the part of a result that has not been streamed. A worker function's return value is unrelated to its log,
  /// and follows it.
  mutating func print(result: [UInt8]) {
    let continuesLog = result.starts(with: bytes[..<printedCount])
    if !continuesLog { printRest() }
    console.write(continuesLog ? Array(result[printedCount...]) : result, of: log)
  }

  /// - Returns: the number of bytes read.
  private mutating func read(from node: NodeConnection, waits: Bool) async throws(CommandFailure) -> Int {
    let chunk = try await log.next(from: node, waits: waits)
    if attempt != log.attempt { (attempt, bytes, missing, printedCount) = (log.attempt, [], 0, 0) }
    bytes += chunk
    missing += log.gap
    return chunk.count
  }
}
