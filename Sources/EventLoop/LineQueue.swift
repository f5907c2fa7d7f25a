import Glibc
import Synchronization

/// Passes lines to a thread that writes them, so that a stalled reader or disk blocks nobody else. When the queue is
/// full, lines are dropped and counted.
package final class LineQueue: Sendable {
  private struct State {
    var lines: [[UInt8]] = []
    /// Includes the lines that the thread has taken.
    var bytes = 0
    var dropped = 0
    /// The lines that were dropped after the last of `lines`.
    var gap = 0
    var isIdle = true
  }

  private let capacity: Int
  private let write: @Sendable ([UInt8]) -> Void
  private let notice: @Sendable (Int) -> [UInt8]
  private let state = Mutex(State())
  /// Never freed, like the thread that waits for it.
  private nonisolated(unsafe) let wakeUp = UnsafeMutablePointer<sem_t>.allocate(capacity: 1)

  /// Starts the thread, which lasts as long as the process. Returns `nil` if there is none to spare.
  /// - Parameters:
  ///   - capacity: in bytes.
  ///   - notice: returns the line that stands for a number of dropped ones.
  package init?(
    capacity: Int, write: @escaping @Sendable ([UInt8]) -> Void, notice: @escaping @Sendable (Int) -> [UInt8]
  ) {
    (self.capacity, self.write, self.notice) = (capacity, write, notice)
    sem_init(wakeUp, 0, 0)
    guard OwnThread.start("hero-log", { self.serve() }) == 0 else { return nil }
  }

  package var droppedLines: Int { state.withLock { $0.dropped } }

  package func append(_ line: [UInt8]) {
    let mustWake = state.withLock { state -> Bool in
      if state.bytes < capacity, state.gap == 0 {
        state.lines.append(line)
        state.bytes += line.count
      } else {
        state.dropped += 1
        state.gap += 1
      }
      return exchange(&state.isIdle, with: false)
    }
    if mustWake { sem_post(wakeUp) }
  }

  /// Blocks until all lines are written, or `time` has passed.
  package func flush(within time: Duration) {
    let deadline = ContinuousClock.now + time
    while state.withLock({ !$0.isIdle }), ContinuousClock.now < deadline { usleep(500) }
  }

  private func serve() {
    while true {
      sem_wait(wakeUp)
      while let (lines, gap) = takeLines() {
        lines.forEach(write)
        if gap > 0 { write(notice(gap)) }
        state.withLock { $0.bytes -= lines.reduce(0) { $0 + $1.count } }
        // Lines gather meanwhile, so that a busy node does not wake this thread for each.
        usleep(5000)
      }
    }
  }

  private func takeLines() -> (lines: [[UInt8]], gap: Int)? {
    state.withLock { state in
      state.isIdle = state.lines.isEmpty && state.gap == 0
      return state.isIdle ? nil : (exchange(&state.lines, with: []), exchange(&state.gap, with: 0))
    }
  }
}
