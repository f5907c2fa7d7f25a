import EventLoop
import Glibc
import Logging
import NodeSettings
import Supervisor
import Synchronization
import Terminal

/// The append-only file named by `log.audit_file` or `log.output_file`.
///
/// Another thread formats and writes the lines, so a slow disk or reader blocks neither the node nor a call nor a job.
/// Lines that cannot be written are counted and reported at most every ten seconds.
final class LineFile: Sendable {
  struct Statistics: Sendable {
    var writtenLines = 0
    var lostLines = 0
    /// Why the latest of them was lost.
    var lossReason = ""
  }

  /// Appends a line's final form, with its line feed, to a block.
  typealias Format = @Sendable (_ line: ArraySlice<UInt8>, _ block: inout [UInt8]) -> Void

  private struct Entry {
    let lines: [UInt8]
    let format: Format
    /// Roughly the memory that it takes.
    var cost: Int { lines.capacity + 192 }
  }

  private struct State {
    var target: LineTarget
    var waiting: [Entry] = []
    /// Includes the entries that the writer has taken.
    var cost = 0
    var isWriting = false
    var statistics = Statistics()
    var errorLogThrottle = LogThrottle(interval: .seconds(10))
  }

  /// The most memory for a stalled disk or reader, in bytes; further lines are dropped.
  private static let maximumCost = 8 << 20
  private static let blockBytes = 65_536

  private let name: String
  private let place: LineTarget.Place
  private let gathersLines: Bool
  private let failures: TaskFailures
  private let logger: Logger
  private let state: Mutex<State>

  /// Opens the file, creating it if necessary. Blocking.
  /// - Parameters:
  ///   - name: what messages call the file.
  ///   - gathersLines: whether the writer pauses after each write, so that a busy node does not wake it for each line.
  init(_ name: String, at place: LineTarget.Place, gathersLines: Bool = false, on loop: EventLoop, logger: Logger)
    throws(FileBytes.Failure)
  {
    (self.name, self.place, self.gathersLines) = (name, place, gathersLines)
    (failures, self.logger) = (loop.taskFailures, logger)
    state = Mutex(State(target: try LineTarget(place)))
  }

  var statistics: Statistics { state.withLock { $0.statistics } }

  /// Queues lines for writing in the background.
  /// - Parameter lines: each includes its line feed.
  func append(_ lines: [UInt8], format: @escaping Format = { $1 += $0 }) {
    let entry = Entry(lines: lines, format: format)
    let wasWriting = state.withLock { state -> Bool? in
      guard state.cost + entry.cost <= Self.maximumCost else { return nil }
      state.waiting.append(entry)
      state.cost += entry.cost
      return exchange(&state.isWriting, with: true)
    }
    guard let wasWriting else { return recordLoss(lines[...].lineCount, "the disk or the reader is too slow") }
    if !wasWriting { SideThreads.state.add { self.writeAll() } }
  }

  /// Reopens the path on SIGHUP, since logrotate may have renamed the file.
  func reopen() async {
    guard case .file = place else { return }
    do throws(FileBytes.Failure) {
      let target = try await SideThreads.state.run { [place] () throws(FileBytes.Failure) in try LineTarget(place) }
      state.withLock { if !$0.target.isSameFile(as: target) { $0.target = target } }
      logger.notice("\(name) reopened")
    } catch {
      logger.error(
        "cannot reopen the \(name); still writing to the previous one", metadata: ["reason": "\(error.reason)"])
    }
  }

  /// Returns when all lines are written or lost.
  func close() async { await SideThreads.state.run { self.wait(until: nil) } }

  /// Like `close` before the program ends or is replaced, but it blocks, and gives up on a stalled disk or reader.
  /// - Returns: whether it did not have to give up.
  func flush(within time: Duration) -> Bool {
    wait(until: .now + time)
    guard state.withLock({ $0.cost > 0 }) else { return true }
    logger.error("lost the last lines of the \(name), because the disk or the reader is too slow")
    return false
  }

  /// Makes the next line begin with a line feed, since an earlier program may have left one unfinished.
  func endForeignLine() { state.withLock { $0.target }.endForeignLine() }

  private func wait(until deadline: ContinuousClock.Instant?) {
    while state.withLock({ $0.cost > 0 }), deadline.map({ .now < $0 }) ?? true { usleep(500) }
  }

  private func writeAll() {
    var block: [UInt8] = []
    while let entries = takeWaiting() {
      for entry in entries {
        var rest = entry.lines[...]
        while let line = rest.popLogLine() {
          entry.format(line, &block)
          if block.count >= Self.blockBytes { write(&block) }
        }
      }
      write(&block)
      state.withLock { $0.cost -= entries.reduce(0) { $0 + $1.cost } }
      if gathersLines { usleep(20_000) }
    }
  }

  /// Takes the buffered lines, or marks the writer as finished if there are none.
  private func takeWaiting() -> [Entry]? {
    state.withLock { state in
      state.isWriting = !state.waiting.isEmpty
      return state.isWriting ? exchange(&state.waiting, with: []) : nil
    }
  }

  /// Writes and empties a block.
  private func write(_ block: inout [UInt8]) {
    defer { block.removeAll(keepingCapacity: true) }
    var rest = block[...]
    while !rest.isEmpty {
      let (target, before) = (state.withLock { $0.target }, rest.lineCount)
      do throws(FileBytes.Failure) {
        defer { state.withLock { $0.statistics.writtenLines += before - rest.lineCount } }
        guard let next = try target.write(&rest) else { continue }
        state.withLock { $0.target = next }
      } catch {
        return recordLoss(rest.lineCount, error.reason)
      }
    }
    if !block.isEmpty { failures.noteSuccess(to: "write the \(name)") }
  }

  private func recordLoss(_ count: Int, _ reason: String) {
    failures.noteFailure(to: "write the \(name)", reason)
    let total: Int? = state.withLock { state in
      state.statistics.lostLines += count
      state.statistics.lossReason = reason
      guard state.errorLogThrottle.admit() != nil else { return nil }
      return state.statistics.lostLines
    }
    guard let total else { return }
    logger.error(
      "cannot write the \(name)", metadata: ["path": "\(place.path)", "reason": "\(reason)", "lost_lines": "\(total)"])
  }
}

extension ArraySlice<UInt8> {
  fileprivate var lineCount: Int {
    withUnsafeBytes { (buffer: UnsafeRawBufferPointer) in
      guard var next = buffer.baseAddress else { return 0 }
      let end = next + buffer.count
      var count = 0
      while let found = memchr(next, 0x0A, end - next) { (next, count) = (UnsafeRawPointer(found) + 1, count + 1) }
      return count
    }
  }
}
