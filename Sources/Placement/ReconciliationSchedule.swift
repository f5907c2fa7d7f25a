import EventLoop
import Synchronization

/// Passes requests for a reconciliation to the `PlacementLoop`, and coalesces them. Use it on the event loop.
package final class ReconciliationSchedule: Sendable {
  private enum Request: Comparable { case none, throttled, urgent }
  private let pending = Mutex(Request.none)
  private let requests: Waiters

  package init(on loop: EventLoop) { requests = Waiters(on: loop) }

  /// Asks for a reconciliation of what this node hosts with what it should own.
  /// - Parameter isUrgent: bypasses throttling. Pass `false` for single-runner updates, which may come in thousands.
  package func request(isUrgent: Bool = true) {
    let request: Request = isUrgent ? .urgent : .throttled
    guard pending.withLock({ $0 < request }) else { return }
    pending.withLock { $0 = request }
    requests.resumeAll()
  }

  /// Waits for a request and consumes it.
  /// - Parameter earliest: until when to hold back a request that is not urgent.
  /// - Returns: `false` if the task was cancelled.
  package func next(notBefore earliest: ContinuousClock.Instant) async -> Bool {
    await requests.waitUnlessCancelled(while: { pending.withLock { $0 == .none } })
    await requests.waitUnlessCancelled(while: { pending.withLock { $0 != .urgent } }, atMost: earliest - .now)
    pending.withLock { $0 = .none }
    return !Task.isCancelled
  }
}
