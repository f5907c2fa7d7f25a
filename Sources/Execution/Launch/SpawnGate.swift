import DequeModule
import EventLoop
import Glibc

/// Lets the loop serve its sockets during a burst of starts. Each start blocks it until the child has called exec, which
/// takes long on a machine that is short of CPU. Use it on the loop.
///
/// Slots limit how many jobs compute at once, but nothing limits services. So a burst of them also pauses whenever the
/// loop is slow, which lets the earlier ones finish their start before they starve the node and cost it its lease.
final class SpawnGate: @unchecked Sendable {
  // @unchecked: used on the loop's thread only.

  /// The lanes take turns, so that a burst in one does not hold up the other.
  enum Lane: Int { case jobs, services }

  private static let slice = Duration.milliseconds(10)
  /// A slice of starts and the following poll count as slow beyond this time.
  private static let slowRound = Duration.milliseconds(200)
  private static let longestPause = Duration.seconds(10)
  /// Fewer waiting services than this never pause.
  private static let burst = 8

  private let loop: EventLoop
  /// The time that starts have taken since the gate last let the loop poll.
  private var spent = Duration.zero
  private var waiting: [Deque<CheckedContinuation<Void, Never>>] = [[], []]
  private var lastLane = Lane.services.rawValue
  private var isAdmitting = false
  private var areServicesPaused = false

  init(on loop: EventLoop) { self.loop = loop }

  /// Waits for the caller's turn. The caller then checks again that it may start, and calls `spawn` without suspending.
  func waitForTurn(in lane: Lane, isolation: isolated (any Actor)? = #isolation) async {
    guard isAdmitting || spent >= Self.slice || (lane == .services && areServicesPaused) else { return }
    await withCheckedContinuation { caller in
      waiting[lane.rawValue].append(caller)
      if !isAdmitting { admitNext() }
    }
    // This runs once the caller has started its process, or has given up.
    loop.execute { self.admitNext() }
  }

  func spawn<Process>(_ start: () throws(UVError) -> Process) throws(UVError) -> Process {
    let begun = ContinuousClock.now
    defer { spent += begun.duration(to: .now) }
    if Self.simulatedMilliseconds > 0 { usleep(Self.simulatedMilliseconds * 1000) }
    return try start()
  }

  private func admitNext() {
    let lane = [1 - lastLane, lastLane].first {
      !waiting[$0].isEmpty && !(areServicesPaused && $0 == Lane.services.rawValue)
    }
    isAdmitting = lane != nil
    guard let lane else { return }
    guard spent >= Self.slice else {
      lastLane = lane
      return waiting[lane].removeFirst().resume()
    }
    let begun = ContinuousClock.now - spent
    loop.executeAfterPoll {
      self.spent = .zero
      self.pauseServices(afterRoundOf: begun.duration(to: .now))
      self.admitNext()
    }
  }

  private func pauseServices(afterRoundOf time: Duration) {
    guard time > Self.slowRound, !areServicesPaused, waiting[Lane.services.rawValue].count >= Self.burst else { return }
    areServicesPaused = true
    let timer = Timer(on: loop)
    timer.schedule(after: min((time - Self.slowRound) * 10, Self.longestPause)) { [self] in
      timer.close()
      areServicesPaused = false
      if !isAdmitting { admitNext() }
    }
  }

  /// Lets a test slow each start down. Optimised builds ignore the variable.
  private static let simulatedMilliseconds: UInt32 = {
    #if DEBUG
      getenv("HERO_TEST_SPAWN_DELAY_MS").flatMap { UInt32(String(cString: $0)) } ?? 0
    #else
      0
    #endif
  }()
}
