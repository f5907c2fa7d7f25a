import EventLoop
import Gossip

// One timer serves both call deadlines and the detection of a silent peer.

extension PeerLink {
  /// The timer's granularity: deadlines this close together are handled in one pass.
  private static let granularity = Duration.milliseconds(2)

  /// Makes the timer fire no later than `deadline`.
  func armTimer(_ deadline: Duration?) {
    guard let deadline, !hasEnded, deadline < timerDeadline ?? .seconds(Int64.max / 2) else { return }
    timerDeadline = deadline
    timer.schedule(after: max(.zero, deadline - MonotonicClock.now)) { self.assumeIsolated { $0.timerFired() } }
  }

  /// Makes the timer fire in time for the next liveness check.
  func armTimer() { armTimer(liveness.nextDeadline(isAwaited: isAwaited)) }

  private var isAwaited: Bool { !calls.isEmpty || !pings.isEmpty || awaitsRetirement }

  private func timerFired() {
    let now = MonotonicClock.now
    let late = now - (timerDeadline ?? now)
    timerDeadline = nil
    if late > limits.pauseTolerance {
      // This process was paused. Read the responses that arrived meanwhile before timing out any call.
      liveness.restart(at: now)
      return armTimer(now + .milliseconds(50))
    }
    liveness.wrote(written, waiting: stream.queuedBytes, at: now)
    switch liveness.check(at: now, isAwaited: isAwaited) {
    case .fine: break
    case .ping: post(.ping, call: takeNumber())
    case .lost(let reason): return end(.lost(reason))
    }
    var next: Duration?
    for (number, call) in calls {
      guard let deadline = call.deadline else { continue }
      if now >= deadline { abandon(number, .timedOut(name)) } else { next = min(next ?? deadline, deadline) }
    }
    armTimer(next.map { max($0, now + Self.granularity) })
    armTimer()
  }
}
