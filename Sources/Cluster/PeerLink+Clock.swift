import EventLoop
import Gossip

// One timer serves both call deadlines and the detection of a silent peer.

extension PeerLink {
  /// The timer's granularity: deadlines this close together are handled in one pass.
  private static let grain = Duration.milliseconds(2)

  /// Makes the timer fire no later than `deadline`.
  func planClock(_ deadline: Duration?) {
    guard let deadline, !hasEnded, deadline < clockDeadline ?? .seconds(Int64.max / 2) else { return }
    clockDeadline = deadline
    clock.schedule(after: max(.zero, deadline - MonotonicClock.now)) { self.assumeIsolated { $0.clockCame() } }
  }

  /// Makes the timer fire in time for the next liveness check.
  func planClock() { planClock(watch.nextDeadline(isAwaited: isAwaited)) }

  private var isAwaited: Bool { !calls.isEmpty || !pings.isEmpty || awaitsRetirement }

  private func clockCame() {
    let now = MonotonicClock.now
    let late = now - (clockDeadline ?? now)
    clockDeadline = nil
    if late > limits.pauseTolerance {
      // This process was paused. Read the responses that arrived meanwhile before timing out any call.
      watch.forgive(at: now)
      return planClock(now + .milliseconds(50))
    }
    watch.wrote(written, waiting: stream.queuedBytes, at: now)
    switch watch.check(at: now, isAwaited: isAwaited) {
    case .fine: break
    case .ask: post(.ping, call: takeNumber())
    case .lost(let reason): return end(.lost(reason))
    }
    var next: Duration?
    for (number, call) in calls {
      guard let deadline = call.deadline else { continue }
      if now >= deadline { giveUp(number, .timedOut(name)) } else { next = min(next ?? deadline, deadline) }
    }
    planClock(next.map { max($0, now + Self.grain) })
    planClock()
  }
}
