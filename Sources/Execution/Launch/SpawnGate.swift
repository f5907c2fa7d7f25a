import DequeModule
import EventLoop
import Glibc

/// Lets the loop serve its sockets during a burst of starts. Each start blocks it until the child has called exec, which
/// takes long on a machine that is short of CPU. Use it on the loop.
final class SpawnGate: @unchecked Sendable {
  // @unchecked: used on the loop's thread only.

  /// The lanes take turns, so that a burst in one does not hold up the other.
  enum Lane: Int { case jobs, services }

  private static let slice = Duration.milliseconds(10)

  private let loop: EventLoop
  /// The time that starts have taken since the gate last let the loop poll.
  private var spent = Duration.zero
  private var waiting: [Deque<CheckedContinuation<Void, Never>>] = [[], []]
  private var lastLane = Lane.services.rawValue
  private var isAdmitting = false

  init(on loop: EventLoop) { self.loop = loop }

  /// Waits for the caller's turn. The caller then checks again that it may start, and calls `spawn` without suspending.
  func waitForTurn(in lane: Lane, isolation: isolated (any Actor)? = #isolation) async {
    guard isAdmitting || spent >= Self.slice else { return }
    await withCheckedContinuation { caller in
      waiting[lane.rawValue].append(caller)
      if !exchange(&isAdmitting, with: true) { admitNext() }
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
    isAdmitting = waiting.contains { !$0.isEmpty }
    guard isAdmitting else { return }
    guard spent >= Self.slice else {
      if !waiting[1 - lastLane].isEmpty { lastLane = 1 - lastLane }
      return waiting[lastLane].removeFirst().resume()
    }
    loop.executeAfterPoll {
      self.spent = .zero
      self.admitNext()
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
