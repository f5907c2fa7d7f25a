import EventLoop
import Supervisor
import TestKit

@testable import JobModel

/// An event log in memory, whose positions are 1, 2, 3 and so on. Its reads can be made slow and unreliable.
actor ScriptedLog {
  nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let signal: ChangeSignal
  private var events: [LoggedEvent] = []
  private var random: SplitMix?
  private(set) var reads = 0
  private(set) var lastPlace: LogPlace?

  init(on loop: EventLoop, signal: ChangeSignal) {
    self.loop = loop
    self.signal = signal
  }

  func append(_ event: LoggedEvent) {
    events.append(event)
    signal.signal()
  }

  /// From now on reads take a random time before and after their snapshot, and some fail.
  /// - Returns: the log's last position.
  func disturb(seed: UInt64) -> Int64 {
    random = SplitMix(seed: seed, stream: "reads")
    return Int64(events.count)
  }

  /// Lets other tasks run for a random number of turns, once the log is disturbed.
  func yieldRandomly() async {
    while random != nil, Bool.random(using: &random!) { try? await loop.sleep(for: .zero) }
  }

  /// Returns once no other task is ready to run.
  func waitUntilIdle() async {
    repeat { await loop.yieldToIO() } while loop.hasReadyWork
  }

  func read(from place: LogPlace, limit: Int, matching filter: EventFilter) async throws(JobStoreError) -> LogPage {
    reads += 1
    lastPlace = place
    await yieldRandomly()
    // The tail waits up to a second after a failure, unless something is logged, so do not fail at a history's end.
    if random != nil, Int.random(in: 0..<20, using: &random!) == 0, events.count % 12 != 0 { throw .unavailable("no") }
    let start = if case .after(let position) = place { Int(position) } else { max(0, events.count - limit) }
    let found = Array(events[start...].filter(filter.matches).prefix(limit))
    let isFull = found.count == limit
    let page = LogPage(events: found, last: isFull ? found.last!.position : Int64(events.count), isFull: isFull)
    await yieldRandomly()
    return page
  }
}
