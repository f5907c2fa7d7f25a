import EventLoop
import Glibc
import Logging
import NodeSettings
import Synchronization
import Terminal

/// The append-only file named by `log.audit_file`.
///
/// Lines are buffered while a write runs on another thread, so a slow disk blocks neither the node nor a call. Lines
/// that cannot be written are counted and reported at most every ten seconds; they never fail a call.
final class AuditFile: Sendable {
  struct Statistics: Sendable {
    var writtenLines = 0
    var lostLines = 0
  }

  /// Closed when the last write that uses it has ended.
  private final class Descriptor: Sendable {
    let number: Int32
    init(_ number: Int32) { self.number = number }
    deinit { Glibc.close(number) }
    /// Keeps the file open for the duration of the write.
    /// - Returns: the number of bytes written, and the errno(3) that stopped the write, or 0.
    func write(_ bytes: [UInt8]) -> (Int, Int32) { withExtendedLifetime(self) { writeLogLines(bytes, to: number) } }
  }

  private struct State {
    var descriptor: Descriptor
    /// Whole lines that wait for the disk.
    var waiting: [UInt8] = []
    /// Whether the file ends in the middle of a line, since the disk was full.
    var endsMidLine = false
    var writer: Task<Void, Never>?
    var statistics = Statistics()
    var nextErrorLog = ContinuousClock.now
  }

  /// The maximum buffer size for a stalled disk, in bytes; further lines are dropped.
  private static let maximumBytes = 8 << 20

  private let path: String
  private let loop: EventLoop
  private let logger: Logger
  private let state: Mutex<State>

  /// Opens the file, creating it with mode 0600 if necessary. Blocking.
  init(_ path: String, on loop: EventLoop, logger: Logger) throws(FileBytes.Failure) {
    self.path = path
    self.loop = loop
    self.logger = logger
    state = Mutex(State(descriptor: try Self.open(path)))
  }

  private static func open(_ path: String) throws(FileBytes.Failure) -> Descriptor {
    // Without O_NONBLOCK, opening a named pipe that has no reader would block forever.
    let flags = O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK | O_NOCTTY
    let number = Glibc.open(path, flags, 0o600)
    guard number >= 0 else { throw FileBytes.Failure(path: path, code: errno) }
    let descriptor = Descriptor(number)
    var status = stat()
    guard fstat(number, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
      throw FileBytes.Failure(path: path, reason: "is not a regular file", code: EINVAL)
    }
    return descriptor
  }

  var statistics: Statistics { state.withLock { $0.statistics } }

  /// Queues a line for writing in the background.
  /// - Parameter line: includes the trailing newline.
  func append(_ line: [UInt8]) {
    let isLost = state.withLock { state in
      guard state.waiting.count + line.count <= Self.maximumBytes else { return true }
      state.waiting += line
      if state.writer == nil { state.writer = Task(executorPreference: loop) { await self.writeAll() } }
      return false
    }
    if isLost { recordLoss(1, "the disk is not responding") }
  }

  /// Reopens the path after the file was renamed (logrotate).
  /// - Throws: if the path cannot be opened; writing then continues in the previous file.
  func reopen() async throws {
    let descriptor = try await loop.blocking { [path] in try Self.open(path) }
    state.withLock { state in
      state.descriptor = descriptor
      state.endsMidLine = false
    }
  }

  /// Returns when all lines are written or lost.
  func close() async {
    while let writer = state.withLock({ $0.writer }) { await writer.value }
  }

  private func writeAll() async {
    let lineEnd = UInt8(ascii: "\n")
    while let next = takeWaiting() {
      // Terminate a partially written line, so that it does not merge with the next one.
      let separator = next.endsMidLine ? [lineEnd] : []
      let (count, code) = await SideThreads.state.run { next.descriptor.write(separator + next.lines) }
      let writtenBytes = max(0, count - separator.count)
      let written = next.lines[..<writtenBytes].count { $0 == lineEnd }
      let unwritten = next.lines[writtenBytes...].count { $0 == lineEnd }
      state.withLock { state in
        state.statistics.writtenLines += written
        guard state.descriptor === next.descriptor, count > 0 else { return }
        state.endsMidLine = writtenBytes > 0 && next.lines[writtenBytes - 1] != lineEnd
      }
      if unwritten > 0 {
        recordLoss(unwritten, errorText(code))
      } else {
        loop.taskFailures.noteSuccess(to: Self.purpose)
      }
    }
  }

  /// Takes the buffered lines, or marks the writer as finished if there are none.
  private func takeWaiting() -> (descriptor: Descriptor, endsMidLine: Bool, lines: [UInt8])? {
    state.withLock { state in
      guard !state.waiting.isEmpty else {
        state.writer = nil
        return nil
      }
      defer { state.waiting = [] }
      return (state.descriptor, state.endsMidLine, state.waiting)
    }
  }

  private static let purpose = "write the audit file"

  private func recordLoss(_ count: Int, _ reason: String) {
    loop.taskFailures.noteFailure(to: Self.purpose, reason)
    let total: Int? = state.withLock { state in
      state.statistics.lostLines += count
      guard ContinuousClock.now >= state.nextErrorLog else { return nil }
      state.nextErrorLog = .now + .seconds(10)
      return state.statistics.lostLines
    }
    guard let total else { return }
    logger.error(
      "cannot write the audit file", metadata: ["path": "\(path)", "reason": "\(reason)", "lost_lines": "\(total)"])
  }
}
