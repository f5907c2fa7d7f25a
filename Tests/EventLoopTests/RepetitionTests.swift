import EventLoop
import Logging
import Synchronization
import Testing

struct RepetitionTests {
  /// Notes each pause without waiting, and is cancelled at the one after the last.
  private final class CountedClock: SleepClock {
    let pauses = Mutex<[Duration]>([])
    let taskFailures = TaskFailures()
    private let limit: Int
    init(pauses limit: Int) { self.limit = limit }

    func sleep(for time: Duration) async throws(CancellationError) {
      if pauses.withLock({ $0.count == limit }) { throw CancellationError() }
      pauses.withLock { $0.append(time) }
    }
  }

  private final class Lines: Sendable { let all = Mutex<[String]>([]) }

  private struct Recorder: LogHandler {
    let lines: Lines
    var metadata = Logger.Metadata()
    var logLevel = Logger.Level.info
    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
      get { metadata[key] }
      set { metadata[key] = newValue }
    }
    func log(event: LogEvent) {
      lines.all.withLock { $0.append("\(event.message): \(event.metadata?["reason"] ?? "")") }
    }
  }

  private enum Fault: Error { case full, gone }

  @Test func `a pass can choose the pause before the next`() async {
    let clock = CountedClock(pauses: 3)
    var passes = 0
    await clock.repeating(every: .seconds(passes), first: .zero) { passes += 1 }
    #expect(passes == 4)
    #expect(clock.pauses.withLock { $0 } == [.seconds(1), .seconds(2), .seconds(3)])
  }

  @Test func `a failure is logged once while it lasts, and the passes continue`() async {
    var outcomes: [Fault?] = [.full, .full, .gone, nil, .gone]
    let lines = Lines()
    let logger = Logger(label: "test") { _ in Recorder(lines: lines) }
    await CountedClock(pauses: 5).repeating("sweep", every: .seconds(1), logger: logger) {
      if let fault = outcomes.removeFirst() { throw fault }
    }
    #expect(outcomes.isEmpty)
    #expect(lines.all.withLock { $0 } == ["full", "gone", "gone"].map { "cannot sweep, trying again later: \($0)" })
  }

  @Test func `a delay doubles up to its limit, and starts over after a reset`() {
    var delay = RetryDelay(from: .seconds(1), upTo: .seconds(3))
    let pauses = (0..<4).map { _ in delay.next() }
    #expect(pauses == [.seconds(1), .seconds(2), .seconds(3), .seconds(3)])
    delay.reset()
    #expect(delay.current == .seconds(1))
  }
}
