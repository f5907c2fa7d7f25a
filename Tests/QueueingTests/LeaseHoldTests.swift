import Foundation
import TestKit
import Testing

@testable import JobModel
@testable import Queueing

// The protocol of leases over random histories of calls that come late, twice or never, of workers that stop without a word,
// and of owners that forget all but what is on disk. `HERO_LEASE_HISTORIES` is how many are tried; `HERO_SEED` is the first.

@Suite("Leases of remote workers", .timeLimit(.minutes(5)))
struct LeaseHoldTests {
  private static let environment = ProcessInfo.processInfo.environment

  @Test func `no job has two results, no old lease counts, and nothing is lost`() {
    let count = Self.environment["HERO_LEASE_HISTORIES"].flatMap(UInt64.init) ?? 2000
    let first = TestSeed.value
    var ends = LeaseModel.Counts()
    for seed in (0..<count).map({ first &+ $0 }) {
      var model = LeaseModel(seed: seed)
      model.run()
      if let fault = model.fault {
        Issue.record("HERO_SEED=\(seed): \(fault)\n\(model.log.suffix(60).joined(separator: "\n"))")
        return
      }
      ends.add(model.counts)
    }
    // The histories are worth something only if all of this happened.
    if count >= 2000 {
      #expect(ends.expired > 0 && ends.refused > 0 && ends.resumed > 0 && ends.released > 0, "\(ends)")
      #expect(ends.stopped > 0 && ends.repeated > 0 && ends.retried > 0, "\(ends)")
      #expect(ends.held > 0 && ends.fenced > 0 && ends.paused > 0 && ends.unstored > 0, "\(ends)")
    }
  }
}

/// One owner with a disk, some workers, and a network that delays, repeats and loses what goes either way.
private struct LeaseModel {
  struct Counts {
    var expired = 0, refused = 0, resumed = 0, released = 0, stopped = 0, repeated = 0, retried = 0
    var held = 0, fenced = 0, paused = 0, unstored = 0
    mutating func add(_ other: Counts) {
      expired += other.expired
      refused += other.refused
      resumed += other.resumed
      released += other.released
      stopped += other.stopped
      repeated += other.repeated
      retried += other.retried
      held += other.held
      fenced += other.fenced
      paused += other.paused
      unstored += other.unstored
    }
  }

  /// What a worker believes of a job, by its own clock.
  struct Work {
    let lease: WorkLease
    let seconds: Int
    /// When it asked for what it was answered last: the lease is not over before this and its length.
    var since: Int
    /// It runs until then, unless it is stopped or the lease ends.
    let done: Int
    let outcome: WorkOutcome
    var isRunning = true
    /// Its lease has run out by the worker's clock, and its report is held.
    var hasLapsed = false
    var isKilled = false
  }

  enum Message {
    case fetch(worker: Int, asked: Int)
    case fetched(worker: Int, WorkLease, seconds: Int, asked: Int)
    case renew(worker: Int, WorkLease, asked: Int)
    case renewed(worker: Int, WorkLease, RenewalState, asked: Int)
    case finish(WorkLease, WorkOutcome)
    case release(WorkLease, as: AttemptEnd)
    /// The owner has accepted or refused a report.
    case answered(WorkLease)
  }

  private var random: SplitMix
  private let settings: RunnerSettings
  private let origin = ContinuousClock.now
  private var time = 0
  /// On disk.
  private var records: [JobID: JobRecord] = [:]
  /// In the memory of the owner; `nil` while it is down.
  private var holds: [JobID: LeaseHold]? = [:]
  private var pausedUntil = 0
  private var diskDownUntil = 0
  /// The leases whose result is only in the memory of the owner.
  private var unstored: Set<UInt64> = []
  /// Since when the owner has been able to respond without a break.
  private var upSince = 0
  private var workers: [[JobID: Work]]
  private var network: [(at: Int, message: Message)] = []
  /// Which lease's word each result is; of jobs that have ended.
  private var results: [JobID: JobRecord] = [:]
  private(set) var fault: String?
  private(set) var log: [String] = []
  private(set) var counts = Counts()

  init(seed: UInt64) {
    random = SplitMix(state: seed)
    var settings = RunnerSettings(name: RunnerName(trusted: "r"), queue: QueueName(trusted: "q"), maxAttempts: 4)
    settings.leaseSeconds = Int.random(in: 3...20, using: &random)
    settings.retryOn = [.failed]
    settings.backoff.seconds = 0
    if Bool.random(using: &random) { settings.onNodeLoss = .fail }
    self.settings = settings
    workers = Array(repeating: [:], count: Int.random(in: 1...3, using: &random))
    for number in 0..<Int.random(in: 1...3, using: &random) {
      let job = Job(
        id: JobID(trusted: "j\(number)"), callerID: "", contextID: "", payload: "", runner: settings.name,
        executor: .shell)
      records[job.id] = JobRecord(job: job, status: .queued, createdAt: Timestamp(milliseconds: 0), position: 1)
    }
  }

  private var now: ContinuousClock.Instant { origin + .seconds(time) }
  private var date: Timestamp { Timestamp(milliseconds: Int64(time) * 1000) }
  private mutating func chance(_ percent: Int) -> Bool { Int.random(in: 0..<100, using: &random) < percent }

  /// A call or an answer may come late, twice, or never.
  private mutating func send(_ message: Message) {
    if chance(10) { return }
    var copies = 1
    // Who had no answer asks again; an answer comes once.
    switch message {
    case .fetched, .renewed, .answered: break
    default: if chance(20) { copies = 2 }
    }
    for _ in 0..<copies {
      network.append((time + (chance(80) ? 0 : Int.random(in: 1...40, using: &random)), message))
    }
  }

  mutating func run() {
    while fault == nil, time < 250 || time < 10_000 && records.values.contains(where: { !$0.status.isFinal }) {
      time += 1
      if time < 250 { disturb() } else if holds == nil { restart() }
      if time == pausedUntil { wake() }
      if time >= pausedUntil { elapse() }
      for worker in workers.indices { work(worker) }
      if time < pausedUntil {
        check()
        continue
      }
      var due: [Message] = []
      network.removeAll { item in
        if item.at <= time { due.append(item.message) }
        return item.at <= time
      }
      for message in due.shuffled(using: &random) where fault == nil { deliver(message) }
      check()
    }
    // Since all is calm, everything has ended.
    for record in records.values where !record.status.isFinal { fail("\(record.job.id) is \(record.status) for ever") }
  }

  private mutating func disturb() {
    if chance(2) {
      log.append("\(time): the owner dies")
      (holds, unstored) = (nil, [])
    } else if holds == nil, chance(10) {
      restart()
    } else if holds != nil, time > pausedUntil, chance(1) {
      pausedUntil = time + Int.random(in: 1...40, using: &random)
      log.append("\(time): the owner is paused until \(pausedUntil)")
    }
    if time > diskDownUntil, chance(1) {
      diskDownUntil = time + Int.random(in: 1...40, using: &random)
      log.append("\(time): the disk is down until \(diskDownUntil)")
    }
    // A worker that is killed says nothing any more.
    if chance(2), let worker = workers.indices.randomElement(using: &random) { workers[worker] = [:] }
    if chance(2), let id = holds?.keys.sorted().randomElement(using: &random) {
      log.append("\(time): \(id) is to stop")
      holds![id]!.stop("stopped")
    }
  }

  /// Each job that is leased on disk has one whole lease.
  private mutating func restart() {
    log.append("\(time): the owner is back")
    (holds, upSince) = ([:], time)
    for record in records.values where record.status == .running {
      holds![record.job.id] = LeaseHold(record.lease!, at: now)
      counts.resumed += 1
    }
  }

  private mutating func wake() {
    let now = now
    upSince = time
    for id in holds?.keys.sorted() ?? [] {
      holds![id]!.resume(at: now)
      counts.paused += 1
    }
  }

  private mutating func elapse() {
    let now = now
    for id in holds?.keys.sorted() ?? [] {
      let hadEnded = holds![id]!.ending != nil
      holds![id]!.elapse(at: now)
      if holds![id]!.ending == .expired, !hadEnded {
        counts.expired += 1
        if time - upSince < settings.leaseSeconds {
          fail("\(id) expired before its worker had a whole lease to report")
        }
      }
      write(id)
    }
  }

  /// Writes what follows from the end of a lease, if it has ended.
  private mutating func write(_ id: JobID) {
    guard time >= diskDownUntil, let hold = holds?[id], let record = records[id],
      let step = hold.report(nil, timeoutSeconds: 0)?.verdict(
        for: record, settings, stop: hold.stopReason.map { .requested($0, .stopped, key: nil) }, fraction: 0, at: date)?
        .step
    else { return }
    do {
      records[id] = try step.apply(to: record)
      if records[id]!.status == .queued, case .finished? = hold.ending { counts.retried += 1 }
      if hold.stopReason != nil { counts.stopped += 1 }
      if hold.ending == .fenced, hold.stopReason == nil, record.interruptions < AttemptVerdict.freeInterruptions {
        counts.fenced += 1
        let next = records[id]!
        let isRight =
          settings.onNodeLoss == .fail
          ? next.status == .failed : next.status == .queued && next.countedAttempts == record.countedAttempts - 1
        if !isRight { fail("\(id) is \(next.status) after a fence, with \(next.countedAttempts) attempts used") }
      }
      log.append("\(time): \(id) is \(records[id]!.status) after attempt \(record.attempt)")
    } catch { fail("\(id): \(error)") }
    // The owner may die before it answers.
    holds![id] = nil
    unstored.remove(hold.lease.number)
  }

  /// A report is answered once the end of its lease is on disk.
  private mutating func answer(_ lease: WorkLease) {
    write(lease.job)
    if holds![lease.job]?.lease.number != lease.number { send(.answered(lease)) }
  }

  /// A tenth of the lease before its end, a worker kills a job that still runs. It reports until the owner responds.
  private mutating func work(_ worker: Int) {
    if workers[worker].values.allSatisfy(\.hasLapsed), chance(30) { send(.fetch(worker: worker, asked: time)) }
    for (id, var work) in workers[worker].sorted(by: { $0.key < $1.key }) {
      if Double(time - work.since) >= Double(work.seconds) * 0.9 {
        (work.hasLapsed, work.isKilled, work.isRunning) = (true, work.isKilled || work.isRunning, false)
      }
      if work.isKilled {
        send(.release(work.lease, as: .fenced))
      } else if time >= work.done {
        send(work.isRunning && chance(10) ? .release(work.lease, as: .released) : .finish(work.lease, work.outcome))
        work.isRunning = false
      }
      if (time - work.since) * 3 >= work.seconds { send(.renew(worker: worker, work.lease, asked: time)) }
      workers[worker][id] = work
    }
  }

  private mutating func deliver(_ message: Message) {
    switch message {
    case .fetch(let worker, let asked):
      guard holds != nil, time >= diskDownUntil,
        let id = records.values.filter({ $0.status == .queued }).map(\.job.id).min()
      else { return }
      let lease = JobLease(
        number: random.next(), seconds: settings.leaseSeconds, worker: WorkerName(trusted: "w\(worker)"))
      records[id] = try! JobTransition.start(at: date, lease: lease).apply(to: records[id]!)
      holds![id] = LeaseHold(lease, at: now)
      log.append("\(time): \(id) starts at \(worker), attempt \(records[id]!.attempt)")
      let granted = WorkLease(job: id, runner: settings.name, number: lease.number)
      send(.fetched(worker: worker, granted, seconds: lease.seconds, asked: asked))
    case .fetched(let worker, let lease, let seconds, let asked):
      // What was long on its way, or comes twice, is not begun.
      guard Double(time - asked) < Double(seconds) * 0.9, workers[worker][lease.job] == nil else { return }
      let outcome = chance(70) ? WorkOutcome(.success("by \(lease.number)")) : WorkOutcome(.error("of \(lease.number)"))
      workers[worker][lease.job] = Work(
        lease: lease, seconds: seconds, since: asked, done: time + Int.random(in: 0...30, using: &random),
        outcome: outcome)
    case .renew(let worker, let lease, let asked):
      guard let hold = holds?[lease.job] else {
        if holds != nil { send(.renewed(worker: worker, lease, .lost, asked: asked)) }
        return
      }
      let now = now
      let state = holds![lease.job]!.renew(lease.number, at: now)
      if state != .lost, hold.lease.number != lease.number { fail("an old lease of \(lease.job) was renewed") }
      if unstored.contains(lease.number) {
        counts.unstored += 1
        if state != .active { fail("a worker was told to drop a result of \(lease.job) that is not on disk") }
      }
      send(.renewed(worker: worker, lease, state, asked: asked))
      write(lease.job)
    case .renewed(let worker, let lease, let state, let asked):
      guard workers[worker][lease.job]?.lease == lease else { return }
      switch state {
      case .lost: workers[worker][lease.job] = nil
      case .active: workers[worker][lease.job]!.since = max(asked, workers[worker][lease.job]!.since)
      case .stop:
        workers[worker][lease.job] = nil
        send(.finish(lease, WorkOutcome(.error("stopped"))))
      }
    case .finish(let lease, let outcome):
      guard holds != nil else { return }
      let now = now
      let current = records[lease.job]!
      let isFirst = holds![lease.job]?.close(lease.number, by: .finished(outcome), at: now) == true
      if isFirst, current.lease?.number != lease.number { fail("an old lease of \(lease.job) ended it") }
      if isFirst, workers.contains(where: { $0[lease.job]?.lease == lease && $0[lease.job]!.hasLapsed }) {
        counts.held += 1
      }
      if isFirst { unstored.insert(lease.number) }
      answer(lease)
      if !isFirst {
        if records[lease.job]!.isEnded(by: lease, reporting: outcome) {
          counts.repeated += 1
        } else {
          counts.refused += 1
        }
      }
    case .release(let lease, let end):
      guard holds != nil else { return }
      let now = now
      if holds![lease.job]?.close(lease.number, by: end, at: now) == true, end == .released { counts.released += 1 }
      answer(lease)
    case .answered(let lease):
      for worker in workers.indices where workers[worker][lease.job]?.lease == lease {
        workers[worker][lease.job] = nil
      }
    }
  }

  private mutating func check() {
    for (id, record) in records where record.status.isFinal {
      if let known = results[id], known != record { fail("\(id) has a second result") }
      results[id] = record
      if case .success(let text)? = record.result, text != "by \(record.lease!.number)" {
        fail("\(id) has the result of another attempt")
      }
    }
    for id in records.keys {
      let running = workers.filter { $0[id]?.isRunning == true }
      if running.count > 1 { fail("\(id) runs at two workers") }
      if let holds, records[id]!.status == .running, holds[id] == nil { fail("nobody waits for \(id)") }
    }
  }

  private mutating func fail(_ reason: String) { fault = fault ?? "\(time) s: \(reason)" }
}
