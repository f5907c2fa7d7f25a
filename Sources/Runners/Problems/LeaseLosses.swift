/// Turns the loss of a node's lease on a shared store into a problem, if it has cost running work.
package struct LeaseLosses {
  /// Long enough for alerts and for an operator who looks after the outage.
  private static var reportingTime: Duration { .seconds(300) }

  private var lastRenewal: ContinuousClock.Instant?
  /// The time that it has granted.
  private var length = Duration.zero
  private var hasKilledWork = false
  /// The longest time between two renewals that has cost work, and when the latest one ended.
  private var loss: (gap: Duration, end: ContinuousClock.Instant)?

  package init() {}

  package mutating func noteKilledWork() { hasKilledWork = true }

  package mutating func noteRenewal(at now: ContinuousClock.Instant, until end: ContinuousClock.Instant) {
    if hasKilledWork, let lastRenewal { loss = (max(now - lastRenewal, recentGap(at: now) ?? .zero), now) }
    (lastRenewal, length, hasKilledWork) = (now, end - now, false)
  }

  private func recentGap(at now: ContinuousClock.Instant) -> Duration? {
    loss.flatMap { now - $0.end < Self.reportingTime ? $0.gap : nil }
  }

  /// All nodes use one subject, so that an outage is one problem.
  package func problems(at now: ContinuousClock.Instant) -> [Problem] {
    guard let gap = recentGap(at: now) else { return [] }
    guard gap >= length / 2 else {
      return [
        Problem(
          .leaseTooShort, subject: "database",
          cause: "running work was killed because a node's lease was ended before it expired",
          remedy: "a longer lease does not help; look for lost commits, or a mistaken `cluster forget --dead`")
      ]
    }
    // The same outage may begin just before a renewal next time.
    let share = PeerLease.workingTime(of: .seconds(1))
    let needed = Int(((gap + PeerLease.longestRenewalInterval) / share).rounded(.up))
    let remedy =
      needed <= PeerLease.maximumSeconds
      ? "store.postgres.lease_seconds of \(needed) would have kept it running, but delays the recovery from a silent host"
      : "no store.postgres.lease_seconds (at most \(PeerLease.maximumSeconds)) covers this; shorten the database's failover"
    let cause = "running work was killed because a node could not renew its lease for \(gap.components.seconds) s"
    return [Problem(.leaseTooShort, subject: "database", cause: cause, remedy: remedy)]
  }
}
