import Foundation
import Gossip
import Supervisor
import TestKit
import Testing

@testable import PostgresJobStore

/// The takeover of a silent node's runner over random histories. Three nodes with long leases run one job again and
/// again, themselves or on a worker. Any of them may freeze between a decision and its commit, or lose the database.
@Suite(.timeLimit(.minutes(5))) struct TakeoverHistoryTests {
  private static let count = ProcessInfo.processInfo.environment["HERO_LEASE_HISTORIES"].flatMap(UInt64.init) ?? 200

  @Test func `attempts do not overlap, also beside a member of 0.5.0`() {
    var (releases, adoptions) = (0, 0)
    for seed in (0..<Self.count).map({ TestSeed.value &+ $0 }) {
      let history = TakeoverHistory(seed: seed)
      #expect(history.overlap == nil, "HERO_SEED=\(seed) HERO_LEASE_HISTORIES=1")
      (releases, adoptions) = (releases + history.releases, adoptions + history.adoptions)
    }
    // Histories in which nothing happens show nothing.
    #expect(Self.count < 200 || min(releases, adoptions) > 10, "\((releases, adoptions))")
  }

  @Test func `stalls of the database move no runner`() {
    for seed in (0..<20).map({ TestSeed.value &+ $0 }) {
      #expect(TakeoverHistory(seed: seed, onlyStalls: true).releases == 0, "HERO_SEED=\(seed)")
    }
    #expect((UInt64(0)..<20).contains { TakeoverHistory(seed: $0, onlyStalls: true, .countsAllSilence).releases > 0 })
  }

  @Test(arguments: [TakeoverHistory.Mistake.endsLeaseEarly, .adoptsRunningJobs])
  func `a simpler rule lets attempts overlap`(mistake: TakeoverHistory.Mistake) {
    #expect((UInt64(0)..<500).contains { TakeoverHistory(seed: $0, mistake).overlap != nil })
  }
}

/// One history. Times are milliseconds.
final class TakeoverHistory {
  enum Mistake { case endsLeaseEarly, adoptsRunningJobs, countsAllSilence }

  private static let (nodeLease, jobLease, length) = (120_000, 30_000, 900_000)
  private static let origin = ContinuousClock.now

  private final class Node {
    let session: Int64
    /// 0.5.0 claims a runner of session 0, but releases none and adopts no ended job.
    var isOld = false
    var row = (beat: Int64(0), isOver: false)
    var lease = Lease(length: .milliseconds(nodeLease))
    var watch = LeaseWatch()
    /// When its guard kills its job, and how often it has lost its lease.
    var (deadline, losses) = (0, 0)
    var (frozenUntil, cutUntil, lastCommit) = (0, 0, 0)
    var silent: [Int64] = []
    /// With the time at which the lease of a worker's attempt expires.
    var held: (attempt: Attempt, expiry: Int)?

    init(_ session: Int64) { self.session = session }
  }

  private final class Attempt {
    /// `nil` on a worker.
    let host: Node?
    /// When it exits, and when its worker or guard kills it.
    var (exit, term) = (0, 0)

    init(on host: Node?) { self.host = host }
  }

  private var generator: SeededGenerator
  private let (mistake, onlyStalls): (Mistake?, Bool)
  private var (now, stalledUntil) = (0, 0)
  /// The latest comes first.
  private var events: [(time: Int, happen: () -> Void)] = []
  private let nodes = (1...3).map { Node($0) }
  private var owner: Node?
  /// `nil` while the job is queued.
  private var job: (attempt: Attempt, holder: Node)?
  private var launched: Attempt?
  private(set) var (releases, adoptions) = (0, 0)
  private(set) var overlap: String?

  init(seed: UInt64, onlyStalls: Bool = false, _ mistake: Mistake? = nil) {
    (generator, self.onlyStalls, self.mistake) = (SeededGenerator(seed: seed), onlyStalls, mistake)
    nodes[0].isOld = random(1) == 0
    for node in nodes {
      repeating(every: 5000) { [self] in act(node) { self.renew(node) } }
      repeating(every: 3000) { [self] in if node.frozenUntil <= now { poll(node) } }
    }
    repeating(every: 150_000) { [self] in disturb(owner ?? nodes[random(2)]) }
    while now < Self.length, overlap == nil, let next = events.popLast() {
      now = next.time
      next.happen()
    }
    events = []
    for node in nodes { node.held = nil }
  }

  // MARK: Time and messages

  private func instant(_ time: Int) -> ContinuousClock.Instant { Self.origin + .milliseconds(time) }
  private func random(_ limit: Int) -> Int { .random(in: 0...limit, using: &generator) }
  private var delay: Int { !onlyStalls && random(299) == 0 ? random(40_000) : random(200) }

  private func at(_ time: Int, _ happen: @escaping () -> Void) {
    events.insert((time, happen), at: events.lastIndex { $0.time > time }.map { $0 + 1 } ?? 0)
  }

  private func repeating(every interval: Int, _ happen: @escaping () -> Void) {
    at(now + (now == 0 ? 1 + random(interval) : interval)) { [self] in
      happen()
      repeating(every: interval, happen)
    }
  }

  private func act(_ node: Node, _ happen: @escaping () -> Void) {
    if node.frozenUntil <= now { happen() } else { at(node.frozenUntil) { self.act(node, happen) } }
  }

  /// A node's transactions commit in order, unless it is cut off.
  private func commit<Value>(by node: Node, _ change: @escaping () -> Value, then: @escaping (Value) -> Void = { _ in })
  {
    guard node.cutUntil <= now else { return }
    node.lastCommit = max(node.lastCommit, now + delay)
    at(node.lastCommit) { [self] in
      let value = change()
      at(now + delay) { self.act(node) { then(value) } }
    }
  }

  private func disturb(_ node: Node) {
    let end = now + random(onlyStalls ? 80_000 : 160_000)
    switch onlyStalls ? 0 : random(4) {
    case 0: stalledUntil = end
    case 1, 2: node.frozenUntil = end
    default: node.cutUntil = end
    }
  }

  // MARK: Nodes

  private func renew(_ node: Node) {
    guard stalledUntil <= now else { return }
    let sent = now
    commit(by: node) {
      defer { node.row = (node.row.beat + 1, false) }
      return node.row.isOver
    } then: { [self] wasOver in
      if wasOver || node.deadline <= now { (node.losses, node.held) = (node.losses + 1, nil) }
      guard node.lease.renewed(sent: instant(sent), now: instant(now)) != nil else { return }
      node.watch.noteOwnRenewal(sent: instant(sent), now: instant(now))
      node.deadline = max(node.deadline, Int((node.lease.end(sent: instant(sent)) - Self.origin) / .milliseconds(1)))
      if let launched, launched.host === node, isRunning(launched) { launched.term = node.deadline }
    }
  }

  private func poll(_ node: Node) {
    commit(by: node) { [self] in
      nodes.filter { $0 !== node && !$0.row.isOver }.map {
        LeaseWatch.Row(
          session: $0.session, node: NodeName(trusted: "n"), beat: $0.row.beat, length: .milliseconds(Self.nodeLease))
      }
    } then: { [self] rows in
      guard node.deadline > now else { return }
      node.silent = []
      for lease in node.watch.saw(rows, now: instant(now)) { judge(lease, at: node) }
      dispatch(at: node)
    }
    guard let (attempt, expiry) = node.held, attempt.host == nil ? expiry <= now : !isRunning(attempt) else { return }
    node.held = nil
    end(attempt, at: node)
  }

  private func judge(_ lease: PeerLease, at node: Node) {
    let peer = nodes[Int(lease.session) - 1]
    let forfeits =
      !node.isOld && (mistake == .countsAllSilence ? lease.silence >= PeerLease.silenceLimit : lease.forfeitsRunners)
    let ends = lease.verdict(isPresent: false) == .end || forfeits && mistake == .endsLeaseEarly
    if forfeits { node.silent.append(lease.session) }
    guard forfeits || ends else { return }
    commit(by: node) { [self] in
      guard peer.row.beat == lease.beat else { return }
      if ends { peer.row.isOver = true } else if owner === peer { (owner, releases) = (nil, releases + 1) }
    }
  }

  /// Claims a vacant runner, recovers its job, or starts it. Every node tries, whatever it believes.
  private func dispatch(at node: Node) {
    let (losses, sent, silent) = (node.losses, now, node.silent)
    let new = Attempt(on: random(2) == 0 ? node : nil)
    let abandoned = job.flatMap { $0.holder === node && node.held == nil && $0.attempt.exit > 0 ? $0.attempt : nil }
    commit(by: node) { [self] () -> Attempt? in
      if owner?.row.isOver != false { owner = node }
      if let abandoned, job?.attempt === abandoned, job?.holder === node { return recover(abandoned, at: node) }
      guard owner === node else { return nil }
      guard let (attempt, holder) = job else {
        job = (new, node)
        return new
      }
      let isAdopted = mistake == .adoptsRunningJobs && attempt.host == nil && silent.contains(holder.session)
      return holder !== node && holder.row.isOver || isAdopted ? recover(attempt, at: node) : nil
    } then: { [self] attempt in
      guard let attempt else { return }
      guard node.losses == losses, node.deadline > now else {
        new.exit = now
        return
      }
      node.held = (attempt, now + Self.jobLease)
      if attempt === new { launch(new, until: new.host?.deadline ?? sent + Self.jobLease) }
    }
  }

  /// Resumes a worker's attempt, and queues any other again.
  private func recover(_ attempt: Attempt, at node: Node) -> Attempt? {
    job = attempt.host == nil ? (attempt, node) : nil
    return job?.attempt
  }

  private func end(_ attempt: Attempt, at node: Node) {
    commit(by: node) { [self] in if job?.holder === node, job?.attempt === attempt { job = nil } }
  }

  // MARK: Attempts

  private func isRunning(_ attempt: Attempt) -> Bool { now < min(attempt.exit, attempt.term) }

  private func launch(_ attempt: Attempt, until term: Int) {
    (attempt.exit, attempt.term) = (now + random(150_000), term)
    if isRunning(attempt) {
      if let launched, isRunning(launched) { overlap = "two attempts run at \(now)" }
      launched = attempt
    }
    if attempt.host == nil { callNodes(for: attempt, first: job?.holder ?? nodes[0]) }
  }

  /// A worker renews at the first node that holds its attempt, from memory. It reports the end to all.
  private func callNodes(for attempt: Attempt, first: Node) {
    guard isRunning(attempt) || job?.attempt === attempt else { return }
    at(now + 5000) { self.callNodes(for: attempt, first: first) }
    for node in [first] + nodes where node.frozenUntil <= now && node.deadline > now {
      if !isRunning(attempt) {
        commit(by: node) { [self, silent = node.silent] in
          guard owner === node, let (stored, holder) = job, stored === attempt, silent.contains(holder.session) else {
            return
          }
          (job, adoptions) = ((attempt, node), adoptions + 1)
        }
        end(attempt, at: node)
      } else if node.held?.attempt === attempt {
        attempt.term = now + Self.jobLease
        node.held?.expiry = attempt.term
        return
      }
    }
  }
}
