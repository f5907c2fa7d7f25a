import EventLoop
import Glibc
import Logging
import NodeSettings
import Supervisor
import Synchronization
import Terminal

/// The log of a node or worker on standard error. Their leases must not depend on its reader.
package enum ProcessLog {
  private static let queue = Mutex<LineQueue?>(nil)

  /// Makes all loggers write there. Call `flush` before the program ends or is replaced.
  package static func start(_ configuration: LogConfiguration) {
    let isJournal = StandardStreams.errorIsJournal
    let lines =
      writesDirectly
      ? nil
      : LineQueue(capacity: 1 << 20, write: write) { count in
        let message = "dropped log lines, because standard error was blocked"
        return LogLine(time: .now, level: .warning, message: message, fields: ["lines": "\(count)"]).bytes(
          configuration.format, withPriority: isJournal)
      }
    queue.withLock { $0 = lines }
    LoggingSystem.bootstrap { label in
      var handler = LineLogHandler(label: label, configuration: configuration) {
        if let lines { lines.append($0) } else { write($0) }
      }
      handler.showsPriority = isJournal
      return handler
    }
  }

  package static func flush() { queue.withLock { $0 }?.flush(within: .seconds(1)) }

  static var droppedLines: Int { queue.withLock { $0 }?.droppedLines ?? 0 }

  @Sendable private static func write(_ line: [UInt8]) { writeLogLines(line[...], to: STDERR_FILENO, waits: true) }

  /// Tests read a log file as soon as a call has returned. Optimised builds always use the queue.
  private static var writesDirectly: Bool {
    #if DEBUG
      var status = stat()
      return fstat(STDERR_FILENO, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
    #else
      false
    #endif
  }
}
