import Synchronization
import Terminal

/// Streams a job's standard output while the command waits for it. Streaming starts after 300 ms; for a shorter job the
/// caller prints the result instead.
final class LiveCopy: Sendable {
  private let task: Task<Bool, Never>
  private let hasPrinted: HasPrinted

  private final class HasPrinted: Sendable { let value = Atomic(false) }

  /// - Parameter willPrint: called before each chunk, e.g. to erase a progress line.
  init(_ job: String, from node: NodeConnection, willPrint: @escaping @Sendable () -> Void) {
    let hasPrinted = HasPrinted()
    self.hasPrinted = hasPrinted
    task = Task {
      var log = JobLogStream(job: job, name: "stdout")
      do {
        try await Task.sleep(for: .milliseconds(300))
        while !log.isAtEnd {
          let bytes = try await log.next(from: node, waits: true)
          try Task.checkCancellation()
          guard !bytes.isEmpty || log.leap > 0 else { continue }
          willPrint()
          hasPrinted.value.store(true, ordering: .relaxed)
          if log.leap > 0 {
            StandardStreams.error("\n(\(log.leap) bytes were not kept here: jobs.max_output_bytes)\n")
          }
          StandardStreams.out(bytes)
        }
      } catch {
        return false
      }
      return true
    }
  }

  /// Finishes streaming; call it once the job has ended.
  /// - Returns: whether all output was printed; otherwise nothing was, or the rest could not be fetched.
  func finish() async -> Bool {
    if hasPrinted.value.load(ordering: .relaxed) { return await task.value }
    task.cancel()
    _ = await task.value
    return hasPrinted.value.load(ordering: .relaxed)
  }
}
