import Synchronization
import Terminal

/// Shares the standard streams between a foreground job's output, the program's messages and the progress line.
final class JobConsole: Sendable {
  private struct State: ~Copyable {
    var progress = ProgressLine()
    /// Whether the job left a line unfinished where messages appear. The progress line would overwrite it.
    var isMidLine = false
    /// The latest attempt whose output was printed.
    var attempt: Int64?

    mutating func notice(_ text: String) {
      progress.clear()
      StandardStreams.error((isMidLine ? "\n" : "") + text)
      isMidLine = false
    }
  }

  private let state = Mutex(State())

  /// Prints bytes of `log` to the matching local stream, after a notice if they begin another attempt.
  func write(_ bytes: [UInt8], of log: JobLogStream) {
    state.withLock { state in
      if let attempt = state.attempt, log.attempt > attempt {
        state.notice(log.restartNotice)
        state.attempt = log.attempt
      }
      guard let last = bytes.last else { return }
      if state.attempt == nil, log.attempt > 0 { state.attempt = log.attempt }
      state.progress.clear()
      let isError = log.name == "stderr"
      if isError { StandardStreams.error(bytes) } else { StandardStreams.out(bytes) }
      if isError || Screen.isTerminal { state.isMidLine = last != UInt8(ascii: "\n") }
    }
  }

  /// Prints one of the program's own messages to standard error, starting on a new line.
  func notice(_ text: String) { state.withLock { $0.notice(text) } }

  func showProgress(_ text: String) {
    state.withLock { state in
      if !state.isMidLine { state.progress.show(text) }
    }
  }

  func clearProgress() { state.withLock { $0.progress.clear() } }
}
