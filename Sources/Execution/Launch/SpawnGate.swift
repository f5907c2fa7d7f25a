import DequeModule
import EventLoop
import Glibc

/// Lets the loop serve its sockets during a burst of starts. Each start blocks it until the child has called exec, which
/// takes long on a machine that is short of CPU. Use it on the loop.
///
/// Slots limit how many jobs compute at once, but nothing limits services or their checks. So a burst of either also pauses
/// whenever the loop is slow, which lets the earlier ones finish before they starve the node and cost it its lease.
final class SpawnGate: @unchecked Sendable {
  // @unchecked: used on the loop's thread only.

  /// The lanes take turns, so that a burst in one does not hold up the others.
  enum Lane: Int, CaseIterable { case jobs, services, checks }

  private struct Waiter {
    let owner: ObjectIdentifier?
    let hasTurn: CheckedContinuation<Bool, Never>
  }

  private static let slice = Duration.milliseconds(10)
  /// A slice of starts and the following poll count as slow beyond this time.
  private static let slowRound = Duration.milliseconds(200)
  private static let longestPause = Duration.seconds(10)
  /// A lane with fewer waiters than this never pauses.
  private static let burst = 8

  private let loop: EventLoop
  /// The time that starts have taken since the gate last let the loop poll.
  private var spent = Duration.zero
  /// The lanes that have had a turn since then. Only these can pause, or slow starts in another could starve them.
  private var served: Set<Lane> = []
  private var waiting = Lane.allCases.map { _ in Deque<Waiter>() }
  /// The lanes, beginning with the one whose turn was longest ago.
  private var rotation = Lane.allCases
  private var isAdmitting = false
  private var pauses: [Lane: Timer] = [:]

  init(on loop: EventLoop) { self.loop = loop }

  /// Waits for the caller's turn. The caller then checks again that it may start, and calls `spawn` without suspending.
  /// - Returns: `false` if `dismiss` has ended the wait.
  @discardableResult
  func waitForTurn(in lane: Lane, as owner: ObjectIdentifier? = nil, isolation: isolated (any Actor)? = #isolation)
    async -> Bool
  {
    guard isAdmitting || spent >= Self.slice || pauses[lane] != nil else {
      served.insert(lane)
      return true
    }
    let hasTurn = await withCheckedContinuation { caller in
      waiting[lane.rawValue].append(Waiter(owner: owner, hasTurn: caller))
      if !isAdmitting { admitNext() }
    }
    // This runs once the caller has started its process, or has given up.
    if hasTurn { loop.execute { self.admitNext() } }
    return hasTurn
  }

  /// Ends an owner's waits in the lanes that can pause, so that a stop does not wait for the rest of a burst.
  func dismiss(_ owner: ObjectIdentifier) {
    for lane in Lane.allCases where lane != .jobs {
      guard let index = waiting[lane.rawValue].firstIndex(where: { $0.owner == owner }) else { continue }
      waiting[lane.rawValue].remove(at: index).hasTurn.resume(returning: false)
      // A pending timer would keep the loop from ending.
      if waiting[lane.rawValue].isEmpty { pauses.removeValue(forKey: lane)?.close() }
    }
  }

  func spawn<Process>(_ start: () throws(UVError) -> Process) throws(UVError) -> Process {
    let begun = ContinuousClock.now
    defer { spent += begun.duration(to: .now) }
    if Self.simulatedMilliseconds > 0 { usleep(Self.simulatedMilliseconds * 1000) }
    return try start()
  }

  private func admitNext() {
    let next = rotation.firstIndex { !waiting[$0.rawValue].isEmpty && pauses[$0] == nil }
    isAdmitting = next != nil
    guard let next else { return }
    guard spent >= Self.slice else {
      let lane = rotation.remove(at: next)
      rotation.append(lane)
      served.insert(lane)
      return waiting[lane.rawValue].removeFirst().hasTurn.resume(returning: true)
    }
    let begun = ContinuousClock.now - spent
    loop.executeAfterPoll {
      self.spent = .zero
      let time = begun.duration(to: .now)
      for lane in exchange(&self.served, with: []) where lane != .jobs { self.pause(lane, afterRoundOf: time) }
      self.admitNext()
    }
  }

  private func pause(_ lane: Lane, afterRoundOf time: Duration) {
    guard time > Self.slowRound, waiting[lane.rawValue].count >= Self.burst else { return }
    let timer = Timer(on: loop)
    pauses[lane] = timer
    timer.schedule(after: min((time - Self.slowRound) * 10, Self.longestPause)) { [self] in
      pauses.removeValue(forKey: lane)?.close()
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
