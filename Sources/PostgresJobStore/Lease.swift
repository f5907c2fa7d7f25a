import JobModel

// Lease state as two values: this process's own lease, and its observations of other leases. Neither reads a clock or a
// database, so `LeaseHistoryTests` can simulate pauses, lost responses and partitions.

/// This process's permission to run jobs, by this machine's clock (CLOCK_BOOTTIME).
struct Lease: Sendable {
  enum State: Sendable {
    case none
    case held(until: ContinuousClock.Instant)
    case lost(reason: String)
  }

  private(set) var state = State.none
  /// How long other processes treat a renewal as valid.
  let length: Duration
  /// When this process last confirmed to a peer that the lease is lost.
  ///
  /// The peer then ends the lease in the database, provided that it has not been renewed since the peer last read it
  /// (`LeaseWatch.Row.beat`). The peer may already have seen a renewal that was sent before this instant, and would end
  /// the lease despite it. So a late response to such a renewal must not restore the lease.
  private var declaredOver: ContinuousClock.Instant?

  init(length: Duration) { self.length = length }

  /// How long before the lease expires this process stops all its work.
  var margin: Duration { length - PeerLease.workingTime(of: length) }

  /// Returns the deadline by which jobs must be dead if the renewal sent at `sent` is the last one.
  ///
  /// It lies halfway between the moment when this process starts stopping its jobs and the expiry of the lease.
  func end(sent: ContinuousClock.Instant) -> ContinuousClock.Instant { sent + length - margin / 2 }

  /// Records a successful renewal.
  /// - Parameter sent: an instant taken before the renewal was sent.
  /// - Returns: until when this process may work; `nil` if the response came too late or the renewal predates
  ///   `declaredOver`.
  mutating func renewed(sent: ContinuousClock.Instant, now: ContinuousClock.Instant) -> ContinuousClock.Instant? {
    let until = sent + length - margin
    if until <= now { return nil }
    if let declaredOver, sent <= declaredOver { return nil }
    state = .held(until: until)
    return until
  }

  mutating func lose(_ reason: String) { state = .lost(reason: reason) }

  /// Records that the lease was released voluntarily.
  mutating func release() { state = .none }

  /// Returns whether a peer may be told that the lease is over. If so, renewals in flight no longer count.
  mutating func declareOver(now: ContinuousClock.Instant) -> Bool {
    guard case .lost = state else { return false }
    declaredOver = now
    return true
  }
}

/// What this process has seen of the leases of others, on one connection.
struct LeaseWatch: Sendable {
  struct Row: Hashable, Sendable {
    /// The random ID of the lease's process in `hero_nodes`.
    let session: Int64
    let node: NodeName
    /// A random value that changes with each renewal.
    let beat: Int64
    let length: Duration
  }

  /// The last beat of each session, and when it was first read.
  private var seen: [Int64: (beat: Int64, since: ContinuousClock.Instant)] = [:]
  private var connected: ContinuousClock.Instant?
  /// The number of the current control connection, which grows with each reconnect.
  private(set) var connection = 0
  /// The current series of this process's own renewals without a gap: when the first was confirmed, and the last sent.
  private var renewals: (since: ContinuousClock.Instant, lastSent: ContinuousClock.Instant)?

  /// A stall of the database that is too short to cause such a gap cannot keep a peer silent for the whole limit.
  private static let longestGap = PeerLease.longestRenewalInterval + .seconds(3)

  mutating func noteOwnRenewal(sent: ContinuousClock.Instant, now: ContinuousClock.Instant) {
    renewals = (now - timeOfOwnRenewals(at: now), sent)
  }

  private func timeOfOwnRenewals(at now: ContinuousClock.Instant) -> Duration {
    guard let renewals, now - renewals.lastSent <= Self.longestGap else { return .zero }
    return now - renewals.since
  }

  /// Restarts all measurements, because a new connection may lead to another server with older rows.
  mutating func connected(at now: ContinuousClock.Instant) {
    connected = now
    connection += 1
    seen = [:]
  }

  /// Records the leases read, and returns them with the time for which each has gone unrenewed.
  /// - Parameters:
  ///   - rows: every active lease of other processes.
  ///   - now: an instant taken after the response arrived. Every renewal in it was sent earlier, so the measured
  ///     silence never exceeds the real one.
  mutating func saw(_ rows: [Row], now: ContinuousClock.Instant) -> [PeerLease] {
    var present: [Int64: (beat: Int64, since: ContinuousClock.Instant)] = [:]
    for row in rows {
      let since = seen[row.session].flatMap { $0.beat == row.beat ? $0.since : nil } ?? now
      present[row.session] = (row.beat, since)
    }
    seen = present
    return rows.map { row in
      var lease = PeerLease(
        session: row.session, node: row.node, beat: row.beat, length: row.length,
        silence: present[row.session]!.since.duration(to: now), watched: (connected ?? now).duration(to: now),
        connection: connection)
      lease.witnessedSilence = min(lease.silence, timeOfOwnRenewals(at: now))
      return lease
    }
  }
}
