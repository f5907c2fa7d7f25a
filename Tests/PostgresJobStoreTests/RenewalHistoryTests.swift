import Foundation
import Gossip
import Supervisor
import TestKit
import Testing

/// A job's lease over random histories: its holder renews at the owner or in the store, and the owner may freeze between
/// any decision and its commit. Messages are late or lost, and the beliefs about who is silent are arbitrary.
@Suite(.timeLimit(.minutes(5))) struct RenewalHistoryTests {
  private static let count = ProcessInfo.processInfo.environment["HERO_LEASE_HISTORIES"].flatMap(UInt64.init) ?? 1000

  @Test func `a lease expires only after its holder has stopped, and in the end it does`() {
    var (recorded, refused, saved) = (0, 0, 0)
    for seed in (0..<Self.count).map({ TestSeed.value &+ $0 }) {
      var history = RenewalHistory(seed: seed, isShared: true)
      if let violation = history.run() {
        Issue.record("HERO_SEED=\(seed) HERO_LEASE_HISTORIES=1: \(violation)")
        return
      }
      (recorded, refused, saved) = (recorded + history.recorded, refused + history.refused, saved + history.saved)
    }
    // Histories in which nothing happens show nothing.
    #expect(Self.count < 1000 || min(recorded, refused, saved) > 10, "\((recorded, refused, saved))")
  }

  @Test func `an owner that ignores the recorded renewals lets attempts overlap`() {
    let overlaps = (UInt64(0)..<200).contains { seed in
      var history = RenewalHistory(seed: seed, isShared: false)
      return history.run() != nil
    }
    #expect(overlaps)
  }
}

/// One history. Times are milliseconds.
private struct RenewalHistory {
  private static let lease = JobLease(number: 1, seconds: 60, worker: WorkerName(trusted: "w"))
  private static let (length, calm) = (60_000, 600_000)
  private static let origin = ContinuousClock.now

  private enum Event {
    case renew, freeze, takeOver
    /// The holder's request reaches the owner, or the store.
    case asksOwner(sent: Int)
    case records(sent: Int)
    case renewed(sent: Int)
    /// The owner looks at its clock.
    case ticks
    case revokes(known: RecordedRenewals, by: Int)
    case reads(by: Int)
    case learns(RecordedRenewals, by: Int)
  }

  private var generator: SeededGenerator
  private let isShared: Bool
  private var now = 0
  private var events: [(time: Int, event: Event)] = []
  /// The job's row.
  private var row = (renewals: RecordedRenewals.zero, owner: 0)
  private var hold: LeaseHold
  private var frozenUntil = 0
  /// Until when the holder may work. A late response revives it, as it does a job that has yet to start.
  private var term = RenewalHistory.length
  /// The renewals that the store took and refused, and the revocations that a renewal has thwarted.
  private(set) var (recorded, refused, saved) = (0, 0, 0)

  init(seed: UInt64, isShared: Bool) {
    (generator, self.isShared) = (SeededGenerator(seed: seed), isShared)
    hold = LeaseHold(Self.lease, at: Self.origin, isShared: isShared)
  }

  private var instant: ContinuousClock.Instant { Self.origin + .milliseconds(now) }
  private mutating func random(_ limit: Int) -> Int { .random(in: 0...limit, using: &generator) }
  private mutating func plan(_ event: Event, in time: Int) { events.append((now + time, event)) }

  private mutating func send(_ event: Event) {
    guard now > Self.calm || random(9) > 0 else { return }
    plan(event, in: now < Self.calm && random(9) == 0 ? random(90_000) : random(200))
  }

  /// - Returns: what must not have happened.
  mutating func run() -> String? {
    for event in [Event.renew, .ticks, .freeze, .takeOver] { plan(event, in: random(60_000)) }
    while let next = events.indices.min(by: { events[$0].time < events[$1].time }), now < 2 * Self.calm {
      let (time, event) = events.remove(at: next)
      switch event {
      case .asksOwner, .ticks, .learns:
        guard time < frozenUntil else { break }
        events.append((frozenUntil + random(50), event))
        continue
      default: break
      }
      now = time
      happen(event)
      guard hold.ending != nil else { continue }
      let late = events.compactMap { if case .renewed(let sent) = $0.event { sent + Self.length } else { nil } }
      let end = late.reduce(term, max)
      // From now on, the next attempt may start.
      if end > now { return "the lease expired at \(now), but its holder may work until \(end)" }
      return isShared && row.renewals != .revoked ? "an expired lease can still be renewed" : nil
    }
    return "the lease of a dead holder never expired"
  }

  private mutating func happen(_ event: Event) {
    switch event {
    case .renew:
      guard now < Self.calm else { return }
      plan(.renew, in: random(9) == 0 ? random(100_000) : random(20_000))
      send(random(1) == 0 && now >= frozenUntil ? .asksOwner(sent: now) : .records(sent: now))
    case .asksOwner(let sent): if hold.renew(Self.lease.number, at: instant) == .active { send(.renewed(sent: sent)) }
    case .records(let sent):
      guard row.renewals != .revoked else {
        refused += 1
        return
      }
      row.renewals = RecordedRenewals(count: row.renewals.count + 1)
      recorded += 1
      send(.renewed(sent: sent))
    case .renewed(let sent): term = max(term, sent + Self.length)
    case .ticks:
      plan(.ticks, in: random(4000))
      hold.elapse(at: instant)
      if hold.end <= instant { send(.revokes(known: hold.recorded, by: row.owner)) }
      // Safety must not depend on the periodic read.
      if random(29) == 0 { send(.reads(by: row.owner)) }
    case .revokes(let known, let owner):
      guard owner == row.owner else { return }
      if row.renewals == known { row.renewals = .revoked } else if row.renewals != .revoked { saved += 1 }
      send(.learns(row.renewals, by: owner))
    case .reads(let owner): send(.learns(row.renewals, by: owner))
    case .learns(let renewals, let owner): if owner == row.owner { hold.note(renewals, at: instant) }
    case .freeze:
      guard now < Self.calm else { return }
      frozenUntil = now + random(130_000)
      plan(.freeze, in: frozenUntil - now + random(100_000))
    case .takeOver:
      guard now < Self.calm else { return }
      (row.owner, frozenUntil) = (row.owner + 1, now)
      hold = LeaseHold(Self.lease, at: instant, isResumed: true, isShared: isShared)
      plan(.takeOver, in: random(500_000))
    }
  }
}
