import Glibc

/// The timeout of one suspicion, which shrinks as more members confirm it (Lifeguard, §III-B, "dynamic suspicion
/// timeout"). Shortly before it expires the suspect is pinged again, in case its refutation was lost.
struct Suspicion: Hashable, Sendable {
  private let start: Duration
  /// The timeout with all expected confirmations.
  private let minimum: Duration
  /// The timeout without any confirmation.
  private let maximum: Duration
  /// The number of confirmations that reduce the timeout to its minimum.
  private let expected: Int
  private var accusers: Set<MemberName>
  /// How long before the deadline the final pings begin.
  private let lead: Duration
  /// How many times the suspect is pinged before the deadline.
  private let finalPings: Int
  private var pingsSent = 0
  /// The time added to the deadline: for pauses of this process, to leave time for the final pings, and by `reprieve`.
  private var postponed = Duration.zero

  /// - Parameters:
  ///   - expected: confirmations by others; 0 when there are not enough others to wait for.
  ///   - lead: how long before the deadline the final pings begin.
  init(
    by accuser: MemberName, at start: Duration, minimum: Duration, maximum: Duration, expected: Int,
    lead: Duration = .zero, finalPings: Int = 0
  ) {
    self.start = start
    self.minimum = minimum
    self.maximum = maximum
    self.expected = expected
    self.lead = lead
    self.finalPings = finalPings
    accusers = [accuser]
  }

  /// When the suspect counts as failed.
  var deadline: Duration {
    guard expected > 0 else { return start + minimum + postponed }
    let confirmedFraction = log(Double(accusers.count)) / log(Double(expected + 1))
    return start + max(minimum, maximum - (maximum - minimum) * confirmedFraction) + postponed
  }

  /// When to ping the suspect next, or else to declare it failed. The final pings are evenly spaced, the first one
  /// `lead` before the deadline.
  var nextEvent: Duration {
    hasPendingPing ? deadline - lead / (finalPings + 1) * (finalPings - pingsSent + 1) : deadline
  }

  var hasPendingPing: Bool { pingsSent < finalPings }

  /// Counts one of the final pings, which the caller sends.
  mutating func ping() { pingsSent += 1 }

  /// Records another member's confirmation.
  /// - Returns: whether the confirmation counted and should be gossiped.
  mutating func confirm(by accuser: MemberName, at now: Duration) -> Bool {
    guard accusers.count <= expected && accusers.insert(accuser).inserted else { return false }
    // The confirmation shortened the timeout, which must still leave time for the final pings.
    if hasPendingPing { postpone(by: .zero, atLeastUntil: now + lead) }
    return true
  }

  /// Extends the deadline and restarts the final pings, for a suspect that responded but whose refutation has not
  /// arrived.
  mutating func reprieve(at now: Duration) {
    pingsSent = 0
    postpone(by: .zero, atLeastUntil: now + lead * 2)
  }

  /// Extends the deadline by `pause`, and at least until `time`.
  mutating func postpone(by pause: Duration, atLeastUntil time: Duration) {
    postponed += max(pause, time - deadline)
  }
}
