import EventLoop
import Glibc
import Synchronization
import Testing

@Suite(.timeLimit(.minutes(5))) struct LineQueueTests {
  private final class Reader: Sendable {
    let isStalled = Atomic(true)
    let lines = Mutex<[[UInt8]]>([])
  }

  @Test func `a stalled reader blocks nobody, and a notice stands where lines are missing`() throws {
    let reader = Reader()
    let made = LineQueue(capacity: 3) { line in
      while reader.isStalled.load(ordering: .relaxed) { usleep(1000) }
      reader.lines.withLock { $0.append(line) }
    } notice: {
      [0, UInt8($0)]
    }
    let queue = try #require(made)
    for number in UInt8(1)...4 { queue.append([number]) }
    queue.flush(within: .milliseconds(1))
    #expect(queue.droppedLines == 1)
    reader.isStalled.store(false, ordering: .relaxed)
    queue.flush(within: .seconds(60))
    queue.append([5])
    queue.flush(within: .seconds(60))
    #expect(reader.lines.withLock { $0 } == [[1], [2], [3], [0, 1], [5]])
  }
}
