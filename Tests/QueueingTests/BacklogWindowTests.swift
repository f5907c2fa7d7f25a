import ExactText
import Foundation
import Gossip
import JobFixtures
import TestKit
import Testing

@testable import JobModel
@testable import Queueing

// A backlog of which most is in the store, beside a model of that store: whatever is queued, stopped, retried and read while
// the store answers late, each job starts once a queueing, and none before one that goes first and whose client has been told.

extension Backlog.Ticket {
  fileprivate var cpus: Int { shape?.resources.milliCPUs ?? 0 }
  fileprivate var notBefore: Timestamp? { timing.value?.notBefore }
  fileprivate var startBefore: Timestamp? { timing.value?.startBefore }

  fileprivate func delayed(until time: Timestamp?) -> Self {
    var options = JobOptions()
    (options.priority, options.startBefore, options.limit) = (priority, startBefore, timing.value?.limit)
    options.shape = shape
    var ticket = self
    ticket.timing = Rare(JobTiming(options, notBefore: time))
    return ticket
  }
}

extension Backlog {
  /// Starts a job as a node does: it chooses among the sizes that are offered.
  fileprivate mutating func next(of runners: [RunnerName], within cpus: Int) -> Start? {
    for runner in runners {
      let jobs = OfferedJobs(candidates(for: runner, at: .now) { $0.shape?.resources ?? ResourceAmounts() }.jobs)
      let room = jobs.room(for: jobs.offer.sizes.filter { $0.milliCPUs <= cpus })
      setRoom(waiting.ready.hasShapes ? room : .withoutShape, of: runner)
    }
    return next(at: .now)
  }
}

/// A queue of two runners, driven by a seed.
private struct WindowModel {
  struct Row {
    var ticket: Backlog.Ticket
    var status = JobStatus.queued
    /// Whether the call that queued it has handed it to the queue.
    var isTold = false
    /// Whether a former life of its runner queued it again, which hands it to nobody.
    var isSilent = false
    /// Whether it was handed over when it had been read, and had started, already.
    var isLate = false
    /// Whether a snapshot listed it as waiting when it no longer was.
    var hasStaleTicket = false
    var wanted = 1
    /// Whether it runs at an earlier owner, in a shared store. Its status is `created` meanwhile, so nothing picks it.
    var isElsewhere: Bool { status == .created }
    var starts = 0
  }

  let size: Int
  let runners = [RunnerName(trusted: "r"), RunnerName(trusted: "s")]
  var random: SeededGenerator
  var rows: [Row] = []
  var backlog: Backlog
  /// What the store was asked, and what it answers, once it has looked.
  var asked: (queries: [RunnerName: BacklogQuery], limit: Int)?
  var answer: [RunnerName: BacklogPage]?
  /// A snapshot of a shared store that is on its way, and the silently queued jobs that it accounts for.
  var snapshot: (Backlog.Snapshot, reading: Int)?
  var revealed: [Int] = []
  var lastPosition: Int64 = 0
  var violations: [String] = []
  var now = Timestamp(milliseconds: 1000)
  /// The latest time that the clock has shown.
  var latest = Timestamp(milliseconds: 1000)
  /// One in so many jobs is delayed.
  let delayRarity: Int
  /// One in so many jobs has a start deadline.
  let deadlineRarity: Int
  /// The keys from which jobs choose their limit, and how many jobs of a caller may run at a time.
  let keys: [ExactText?]
  let perCaller: Int?
  /// The executors from which jobs choose, and those that each runner may use on its node.
  let executors: [ExecutorName]
  let allowed: [RunnerName: Set<ExecutorName>]
  /// Whether the runners lease jobs to remote workers, too, and all workers that have asked, by number.
  let hasWorkers: Bool
  var workers: [Backlog.Fetcher] = []
  /// Whether jobs ask for CPUs, and the most that a job could get at present.
  let hasShapes: Bool
  var freeCPUs = 0

  init(seed: UInt64, hasShapes: Bool) {
    self.hasShapes = hasShapes
    random = SeededGenerator(seed: seed)
    size = Int.random(in: 2...8, using: &random)
    delayRarity = [1, 2, 5, 1000].randomElement(using: &random)!
    deadlineRarity = [1, 3, 12, 1000].randomElement(using: &random)!
    keys = [[nil], [nil], ["a"], ["a", "a", "a", "b", nil]].randomElement(using: &random)!
    perCaller = [nil, nil, 1].randomElement(using: &random)!
    executors = [[.shell], [.shell, .echo], [.shell, .shell, .shell, .shell, .echo]].randomElement(using: &random)!
    hasWorkers = !hasShapes && Bool.random(using: &random)
    let first: [Set<ExecutorName>] = [[.shell], [.shell, .echo]] + (hasWorkers ? [[], []] : [])
    allowed = [
      runners[0]: first.randomElement(using: &random)!,
      runners[1]: Bool.random(using: &random) ? [.echo] : hasWorkers ? [] : [.shell, .echo],
    ]
    backlog = Backlog(window: size)
    restart()
  }

  /// A node that starts finds what the store has.
  mutating func restart() {
    backlog = Backlog(window: size, perCaller: perCaller)
    (asked, answer, snapshot) = (nil, nil, nil)
    for place in rows.indices {
      rows[place].isTold = true
      if rows[place].status == .running { rows[place].wanted += 1 }
      if rows[place].status == .running || rows[place].isElsewhere { rows[place].status = .queued }
    }
    for runner in runners {
      let concurrency = Int.random(in: 1...2, using: &random)
      backlog.add(runner, concurrency: concurrency, executors: nil, isOpen: true, isLoaded: false)
      backlog.adjust(
        runner, concurrency: concurrency, executors: allowed[runner], isPaused: false,
        workers: hasWorkers ? .both : .local)
      backlog.waiting.restart(runner)
    }
  }

  private mutating func pick(_ isMeant: (Row) -> Bool) -> Int? {
    rows.indices.filter { isMeant(rows[$0]) }.randomElement(using: &random)
  }

  mutating func create(at place: Int64? = nil) {
    // Now and then one from another node has the same position.
    if Int.random(in: 0..<8, using: &random) > 0 { lastPosition += 1 }
    var options = JobOptions()
    options.priority = Int.random(in: 0..<2, using: &random) == 0 ? [-5, 5].randomElement(using: &random)! : 0
    if Int.random(in: 0..<deadlineRarity, using: &random) == 0 {
      options.startBefore = Bool.random(using: &random) ? someTime() : Timestamp(milliseconds: 1 << 40)
    }
    options.limit = keys.randomElement(using: &random)!.map { ConcurrencyLimit(key: $0, concurrency: 1) }
    if hasShapes { options.resources = ResourceAmounts(["cpus": Int.random(in: 0...3, using: &random)]) }
    let notBefore = Int.random(in: 0..<delayRarity, using: &random) == 0 ? someTime() : nil
    let ticket = Backlog.Ticket(
      id: JobID(trusted: "\(rows.count)"), runner: runners.randomElement(using: &random)!,
      executor: executors.randomElement(using: &random)!,
      position: place ?? lastPosition, timing: Rare(JobTiming(options, notBefore: notBefore)),
      caller: Int.random(in: 0..<4, using: &random) == 0 ? "rare" : "busy")
    rows.append(Row(ticket: ticket))
  }

  /// A remote worker asks for one job.
  mutating func fetch(_ executors: Set<ExecutorName>?) {
    let runner = runners.randomElement(using: &random)!
    workers.append(Backlog.Fetcher(number: UInt64(workers.count), runner: runner, executors: executors, capacity: 1))
    backlog.add(workers.last!)
  }

  /// Few different times, so that many jobs are due at once.
  private mutating func someTime() -> Timestamp {
    Timestamp(milliseconds: now.milliseconds / 10 * 10 + 10 * Int64.random(in: -1...6, using: &random))
  }

  /// Fails the jobs that the backlog reports as late.
  private mutating func expire(_ tickets: [Backlog.Ticket]) {
    for ticket in tickets {
      let place = Int(ticket.id.rawValue)!
      if ticket.startBefore! > latest { violations.append("\(ticket.id) expired before its deadline") }
      if rows[place].status == .running { violations.append("\(ticket.id) expired while it ran") }
      guard rows[place].status == .queued else { continue }
      rows[place].status = .timeout
      rows[place].wanted -= 1
      // A snapshot or a page that is under way may list it, and the clock may leap back before that arrives.
      rows[place].hasStaleTicket = true
    }
  }

  /// Reads all that the backlog asks for, without starting a job. No job may wait past its deadline then.
  private mutating func checkExpiry() {
    for _ in 0..<rows.count * 20 {
      expire(backlog.waiting.elapsed(at: now))
      guard asked != nil || backlog.waiting.wantsMore else { break }
      read()
    }
    for row in rows where row.status == .queued && row.isTold && row.ticket.startBefore.map({ $0 <= now }) == true {
      violations.append("\(row.ticket.id) waits past its deadline")
    }
  }

  /// Whether a running job has the same key or, if that is limited, the same caller.
  private func isHeldBack(_ ticket: Backlog.Ticket) -> Bool {
    let limit = ticket.timing.value?.limit
    guard limit != nil || perCaller != nil else { return false }
    return rows.contains { row in
      row.status == .running
        && (limit != nil && row.ticket.timing.value?.limit == limit
          || perCaller != nil && row.ticket.caller == ticket.caller)
    }
  }

  mutating func start() {
    expire(backlog.waiting.elapsed(at: now))
    while let start = hasShapes ? backlog.next(of: runners, within: freeCPUs) : backlog.next(at: .now) {
      if start.ticket.cpus > freeCPUs { violations.append("\(start.ticket.id) does not fit") }
      let place = Int(start.ticket.id.rawValue)!
      guard rows[place].status == .queued else {
        if !rows[place].isLate, !rows[place].hasStaleTicket {
          violations.append("\(start.ticket.id) is \(rows[place].status), and was to start")
        }
        backlog.drop(start.ticket.id)
        continue
      }
      func rank(_ ticket: Backlog.Ticket) -> (Int, Int64) { (-ticket.priority, ticket.position) }
      if let time = rows[place].ticket.notBefore, time > latest, !rows[place].isLate {
        violations.append("\(start.ticket.id) started before its time")
      }
      if let time = start.ticket.startBefore, time <= now { violations.append("\(start.ticket.id) started too late") }
      let usable = if let number = start.fetcher { workers[Int(number)].executors } else { allowed[start.runner] }
      if usable?.contains(start.ticket.executor) == false { violations.append("\(start.ticket.id) cannot run there") }
      for row in rows where row.status == .queued && row.isTold && rank(row.ticket) < rank(start.ticket) {
        if usable?.contains(row.ticket.executor) == false { continue }
        if let time = row.ticket.notBefore, time > now { continue }
        if isHeldBack(row.ticket) || row.ticket.cpus > freeCPUs { continue }
        violations.append("\(start.ticket.id) started before \(row.ticket.id)")
      }
      if isHeldBack(start.ticket) { violations.append("\(start.ticket.id) started beyond its limit") }
      rows[place].status = .running
      rows[place].starts += 1
      rows[place].ticket = rows[place].ticket.delayed(until: nil)
    }
  }

  mutating func advance() {
    if hasShapes, Int.random(in: 0..<20, using: &random) == 0 { freeCPUs = Int.random(in: 0...3, using: &random) }
    switch Int.random(in: 0..<132, using: &random) {
    case 0..<30: create()
    case 30..<55:
      if let place = pick({ !$0.isTold && !$0.isSilent }) {
        rows[place].isTold = true
        rows[place].isLate = rows[place].status != .queued
        backlog.insert(rows[place].ticket)
      }
    case 55..<70: end()
    case 70..<74:
      // It could not start.
      if let place = pick({ $0.status == .running }) {
        rows[place].status = .queued
        rows[place].wanted += 1
        backlog.putBack(rows[place].ticket)
      }
    case 74..<79:
      if let place = pick({ $0.status == .queued && $0.isTold }) {
        backlog.withdraw(rows[place].ticket.id)
        rows[place].status = .failed
        rows[place].wanted -= 1
      }
    case 79..<82:
      if let place = pick({ $0.status == .failed }) {
        rows[place].status = .queued
        rows[place].wanted += 1
        backlog.insertAgain(rows[place].ticket)
      }
    case 82:
      create(at: Int64.random(in: 0...lastPosition, using: &random))
      rows[rows.count - 1].isSilent = true
      backlog.waiting.restart(rows.last!.ticket.runner)
    case 83: if Int.random(in: 0..<4, using: &random) == 0 { restart() }
    case 84..<89:
      // The clock mostly advances, and sometimes leaps back.
      now = now + .milliseconds(Int64.random(in: -8...16, using: &random))
      latest = max(latest, now)
    case 89..<92:
      // `job.start` with `now`.
      if let place = pick({ $0.status == .queued && $0.isTold && $0.ticket.notBefore != nil }) {
        rows[place].ticket = rows[place].ticket.delayed(until: nil)
        backlog.endDelay(rows[place].ticket)
      }
    case 92..<95:
      // An attempt fails, and the next follows after a backoff.
      if let place = pick({ $0.status == .running && $0.isTold }) {
        rows[place].status = .queued
        rows[place].wanted += 1
        rows[place].ticket = rows[place].ticket.delayed(until: someTime())
        let next = rows[place].ticket
        if Bool.random(using: &random) {
          // A client lifts the backoff while the runner still cleans up.
          rows[place].ticket = next.delayed(until: nil)
          backlog.endDelay(rows[place].ticket)
        }
        backlog.insertAgain(next)
        backlog.drop(next.id)
      }
    case 95:
      guard snapshot == nil else { break }
      create(at: Int64.random(in: 0...lastPosition, using: &random))
      (rows[rows.count - 1].status, rows[rows.count - 1].isSilent) = (.created, true)
      reload()
      reload()
    case 96:
      // The earlier owner queues a job again, of which this node learns only that it no longer runs.
      if let place = pick(\.isElsewhere) { rows[place].status = .queued }
    case 97..<104: reload()
    case 104: checkExpiry()
    case 105..<111: if hasWorkers { fetch([[.echo], [.echo], [.shell], nil].randomElement(using: &random)!) }
    case 111..<115:
      // A worker's wait times out.
      if let worker = workers.suffix(4).randomElement(using: &random) { backlog.removeFetcher(worker.number) }
    default: read()
    }
    start()
  }

  /// One step of a reload from a shared store: the read, or the arrival of its result. The store lists all running jobs
  /// and the waiting ones with the lowest positions.
  mutating func reload() {
    if let (found, reading) = snapshot.take() {
      for ticket in found.waiting where rows[Int(ticket.id.rawValue)!].status != .queued {
        rows[Int(ticket.id.rawValue)!].hasStaleTicket = true
      }
      for place in revealed { rows[place].isTold = true }
      return backlog.apply(found, of: runners, since: reading)
    }
    var found = Backlog.Snapshot(running: rows.filter(\.isElsewhere).map { ($0.ticket.id, $0.ticket.runner) })
    for runner in runners {
      let waiting = rows.filter { $0.status == .queued && $0.ticket.runner == runner }.map(\.ticket)
      found.waiting += waiting.sorted { $0.position < $1.position }.prefix(size).map { ticket in
        ticket.notBefore.map { $0 <= now } == true ? ticket.withoutDelay : ticket
      }
      if waiting.count > size { found.truncated.insert(runner) }
    }
    snapshot = (found, backlog.beginReading())
    revealed = rows.indices.filter { rows[$0].isSilent && rows[$0].status == .queued }
  }

  mutating func end() {
    guard let place = pick({ $0.status == .running }) else { return }
    rows[place].status = .completed
    backlog.release(rows[place].ticket.id)
    backlog.drop(rows[place].ticket.id)
  }

  /// One step of a reading: the question, the look, the answer.
  mutating func read() {
    if let answer {
      expire(backlog.takePages(answer, at: now))
      for runner in runners where !backlog.waiting.awaitsFirstPage(runner) { backlog.markLoaded(runner) }
      (self.asked, self.answer) = (nil, nil)
    } else if let asked {
      if Int.random(in: 0..<10, using: &random) == 0 {
        backlog.waiting.cancelPages()
        self.asked = nil
      } else {
        let waiting = Dictionary(grouping: rows.filter { $0.status == .queued }.map(\.ticket), by: \.runner)
        answer = Dictionary(
          uniqueKeysWithValues: asked.queries.map { ($0, page($1, of: waiting[$0] ?? [], limit: asked.limit)) })
      }
    } else if backlog.waiting.wantsMore {
      asked = backlog.beginPages(at: now)
    }
  }

  /// Every client is answered, and every job ends.
  mutating func finish() {
    freeCPUs = 3
    for place in rows.indices where !rows[place].isTold && !rows[place].isSilent {
      rows[place].isTold = true
      rows[place].isLate = rows[place].status != .queued
      backlog.insert(rows[place].ticket)
    }
    for place in rows.indices where rows[place].isElsewhere { rows[place].status = .queued }
    if snapshot != nil { reload() }
    for _ in 0..<2 { reload() }
    for _ in 0..<rows.count * 20 where rows.contains(where: { $0.status == .queued || $0.status == .running }) {
      now = now + .milliseconds(1)
      latest = max(latest, now)
      if hasWorkers { fetch(nil) }
      read()
      start()
      end()
    }
    for row in rows where row.starts != row.wanted || row.status == .queued {
      violations.append("\(row.ticket.id) is \(row.status) after \(row.starts) starts of \(row.wanted)")
    }
  }
}

@SimulationThread @Suite("A backlog of which most is in the store", .timeLimit(.minutes(60)))
struct BacklogWindowTests {
  @Test(arguments: [false, true]) func `whatever happens, each job has its turn, in order and once`(hasShapes: Bool) {
    let environment = ProcessInfo.processInfo.environment
    let count = environment["HERO_HISTORIES"].flatMap(UInt64.init) ?? 100
    let first = TestSeed.value
    print("histories from seed \(first)")
    var jobs = 0
    for seed in first..<(first + count) {
      var model = WindowModel(seed: seed, hasShapes: hasShapes)
      for _ in 0..<300 where model.violations.isEmpty { model.advance() }
      if model.violations.isEmpty { model.finish() }
      jobs += model.rows.count
      guard model.violations.isEmpty else {
        Issue.record("HERO_SEED=\(seed): \(model.violations.prefix(5).joined(separator: "; "))")
        return
      }
    }
    #expect(jobs > 40 * Int(count))
  }

  @Test func `a snapshot does not bring back the delay of a job that was put back`() throws {
    var options = JobOptions()
    options.runAt = Timestamp(milliseconds: 70)
    var delayed = plain(1)[0]
    delayed.timing = Rare(JobTiming(options, notBefore: options.runAt))
    var backlog = Backlog(window: 10)
    backlog.add(runner, concurrency: 1, executors: nil, isOpen: true, isLoaded: true)
    backlog.insert(delayed)
    let reading = backlog.beginReading()
    _ = backlog.waiting.elapsed(at: Timestamp(milliseconds: 70))
    let start = backlog.next(at: .now)
    let ticket = try #require(start).ticket
    // It is put back while the backlog is read anew, after the clock has leapt back.
    backlog.waiting.restart(runner)
    backlog.putBack(ticket)
    let now = Timestamp(milliseconds: 50)
    let (queries, limit) = backlog.beginPages(at: now)
    backlog.apply(Backlog.Snapshot(waiting: [delayed]), of: [runner], since: reading)
    backlog.takePages(queries.mapValues { page($0, of: [ticket], limit: limit) }, at: now)
    #expect(backlog.next(at: .now)?.ticket.id == ticket.id)
  }

  private let runner = RunnerName(trusted: "r")

  /// Reads the pages that the backlog asks for, and returns how many jobs they had.
  @discardableResult
  private func readOn(
    _ backlog: inout Backlog, _ waiting: @autoclosure () -> [Backlog.Ticket],
    at now: Timestamp = Timestamp(milliseconds: 0)
  ) -> Int {
    var count = 0
    while backlog.waiting.wantsMore {
      let (queries, limit) = backlog.beginPages(at: now)
      let pages = queries.mapValues { page($0, of: waiting(), limit: limit) }
      backlog.takePages(pages, at: now)
      count += pages[runner]!.jobs.count
    }
    return count
  }

  private func plain(_ count: Int64) -> [Backlog.Ticket] {
    (0..<count).map { Backlog.Ticket(id: JobID(trusted: "\($0)"), runner: runner, executor: .shell, position: $0) }
  }

  @Test func `jobs without a priority have their turn beside urgent ones, also those in the store`() {
    var backlog = Backlog(aging: 5, window: 10)
    backlog.add(runner, concurrency: 1, executors: nil, isOpen: true, isLoaded: true)
    var waiting = plain(200)
    for ticket in waiting { backlog.insert(ticket) }
    var options = JobOptions()
    options.priority = 9
    var order: [Int64] = []
    for number in Int64(1000)..<1600 {
      // As many urgent ones wait as are started, and twenty more.
      for position in number == 1000 ? 980...number : number...number {
        waiting.append(
          Backlog.Ticket(
            id: JobID(trusted: "\(position)"), runner: runner, executor: .shell, position: position,
            timing: Rare(JobTiming(options, notBefore: nil))))
        backlog.insert(waiting.last!)
      }
      var next = backlog.next(at: .now)
      if next == nil, readOn(&backlog, waiting) > 0 { next = backlog.next(at: .now) }
      guard let start = next else { break }
      if start.ticket.priority == 0 { order.append(start.ticket.position) }
      waiting.removeAll { $0.id == start.ticket.id }
      backlog.drop(start.ticket.id)
      readOn(&backlog, waiting)
    }
    #expect(order == Array(0..<120))
  }

  @Test func `twenty thousand jobs take the memory of two thousand`() {
    var backlog = Backlog(window: 1000)
    backlog.add(runner, concurrency: 1, executors: nil, isOpen: true, isLoaded: true)
    let tickets = plain(20_000)
    for ticket in tickets { backlog.insert(ticket) }
    #expect(backlog.count < 2100 && !backlog.isWhole && !backlog.waiting.wantsMore && !backlog.isFree(for: runner))
    var most = 0
    for position in tickets.indices {
      guard let start = backlog.next(at: .now), start.ticket.position == position else {
        Issue.record("\(position) does not start")
        return
      }
      backlog.drop(start.ticket.id)
      readOn(&backlog, Array(tickets[(position + 1)...]))
      most = max(most, backlog.count)
    }
    #expect(most < 2100 && backlog.isWhole && backlog.isEmpty && backlog.isFree(for: runner))
  }

  private func ticket(_ position: Int64, priority: Int = 0, key: String? = nil) -> Backlog.Ticket {
    var options = JobOptions()
    options.priority = priority
    options.limit = key.map { ConcurrencyLimit(key: ExactText($0), concurrency: 1) }
    return Backlog.Ticket(
      id: JobID(trusted: "\(position)"), runner: runner, executor: .shell, position: position,
      timing: Rare(JobTiming(options, notBefore: nil)))
  }

  @Test func `jobs with a start deadline stay in the store, and expire there a page at a time`() {
    var backlog = Backlog(window: 10)
    backlog.add(runner, concurrency: 1, executors: nil, isOpen: false, isLoaded: true)
    var waiting = plain(1000)
    for place in waiting.indices.dropFirst(100) {
      var options = JobOptions()
      options.startBefore = Timestamp(milliseconds: place < 500 ? 9 : 5)
      waiting[place].timing = Rare(JobTiming(options, notBefore: nil))
    }
    for ticket in waiting { backlog.insert(ticket) }
    #expect(backlog.count <= 21 && backlog.waiting.due == Timestamp(milliseconds: 5) && !backlog.waiting.wantsMore)
    for (time, left) in [(Int64(5), 500), (9, 100)] {
      let now = Timestamp(milliseconds: time)
      for _ in 0..<100 where backlog.waiting.elapsed(at: now).isEmpty && backlog.waiting.wantsMore {
        let (queries, limit) = backlog.beginPages(at: now)
        let expired = backlog.takePages(queries.mapValues { page($0, of: waiting, limit: limit) }, at: now)
        waiting.removeAll { expired.map(\.id).contains($0.id) }
        #expect(expired.count == 10 && backlog.count <= 21)
      }
      #expect(waiting.count == left)
    }
    #expect(backlog.waiting.due == nil && !backlog.waiting.wantsMore)
  }

  @Test func `a job that was evicted still expires`() {
    var backlog = Backlog(window: 10)
    backlog.add(runner, concurrency: 1, executors: nil, isOpen: false, isLoaded: true)
    var (waiting, options) = (plain(30), JobOptions())
    let now = Timestamp(milliseconds: 5)
    options.startBefore = now
    waiting[15].timing = Rare(JobTiming(options, notBefore: nil))
    for ticket in waiting { backlog.insert(ticket) }
    #expect(backlog.waiting.elapsed(at: now).isEmpty && backlog.waiting.wantsMore)
    let (queries, limit) = backlog.beginPages(at: now)
    let expired = backlog.takePages(queries.mapValues { page($0, of: waiting, limit: limit) }, at: now)
    #expect(expired.map(\.id) == [waiting[15].id])
  }

  @Test func `an eviction does not strand the jobs that a key holds back`() throws {
    var backlog = Backlog(window: 4)
    backlog.add(runner, concurrency: 2, executors: nil, isOpen: true, isLoaded: true)
    let keyed = (100...102).map { ticket($0, key: "k") }
    for ticket in keyed { backlog.insert(ticket) }
    #expect(backlog.next(at: .now)?.ticket == keyed[0] && backlog.next(at: .now) == nil)
    // The key's turn passes to the second job, which then falls behind older ones and is stopped.
    backlog.drop(keyed[0].id)
    var waiting = plain(20) + [keyed[2]]
    for ticket in plain(20) { backlog.insert(ticket) }
    backlog.withdraw(keyed[1].id)
    for _ in 0..<100 {
      readOn(&backlog, waiting)
      guard let start = backlog.next(at: .now) else { continue }
      waiting.removeAll { $0.id == start.ticket.id }
      backlog.drop(start.ticket.id)
    }
    #expect(waiting.isEmpty)
  }

  @Test(arguments: [false, true])
  func `jobs that a limit holds back stay in the store, keep their order, and let others pass`(isRate: Bool) {
    let (count, size) = (Int64(600), 10)
    var limit = ConcurrencyLimit(key: "k", concurrency: isRate ? 9 : 1)
    limit.rate = isRate ? StartRate(starts: 1, seconds: 1) : nil
    var waiting = (0..<count).map { sampleTicket($0) { $0.limit = limit } } + [sampleTicket(count)]
    var backlog = Backlog(window: size)
    backlog.add(runner, concurrency: 4, executors: nil, isOpen: true, isLoaded: true)
    backlog.waiting.restart(runner)
    var (order, most, read, now) = ([Int64](), 0, 0, ContinuousClock.now)
    for _ in 0...count {
      var started: [Backlog.Ticket] = []
      repeat {
        read += readOn(&backlog, waiting)
        while let start = backlog.next(at: now) {
          started.append(start.ticket)
          waiting.removeAll { $0.id == start.ticket.id }
        }
        most = max(most, backlog.count)
      } while backlog.waiting.wantsMore
      if order.isEmpty { #expect(backlog.waiting.gapKey(of: waiting.last!) == .named("k")) }
      order += started.map(\.position)
      for ticket in started { backlog.drop(ticket.id) }
      now += .seconds(1)
    }
    #expect(order == [0, count] + Array(1..<count))
    #expect(most <= 4 * size && read <= 3 * count && backlog.isWhole, "\(most) in memory, \(read) read")
  }

  /// Starts and ends all jobs that can start, reading pages as the backlog asks for them.
  /// - Returns: the positions of those jobs, the most jobs that were in memory, and how many were read.
  private func runAll(
    _ backlog: inout Backlog, _ waiting: inout [Backlog.Ticket]
  ) -> (order: [Int64], most: Int, read: Int) {
    var (order, most, read) = ([Int64](), 0, 0)
    repeat {
      read += readOn(&backlog, waiting)
      while let ticket = backlog.next(at: .now)?.ticket {
        order.append(ticket.position)
        waiting.removeAll { $0.id == ticket.id }
        backlog.drop(ticket.id)
      }
      most = max(most, backlog.count)
    } while backlog.waiting.wantsMore
    return (order, most, read)
  }

  @Test func `jobs whose executor nobody asks for stay in the store, keep their order, and let others pass`() {
    let (count, size) = (Int64(600), 10)
    var waiting = plain(count) + [sampleTicket(count)]
    var backlog = Backlog(window: size)
    backlog.add(runner, concurrency: 2, executors: nil, isOpen: true, isLoaded: true)
    backlog.adjust(runner, concurrency: 2, executors: [.echo], isPaused: false, workers: .both)
    backlog.waiting.restart(runner)
    var runs = [runAll(&backlog, &waiting)]
    // More such jobs arrive while the local slots are idle.
    for ticket in plain(2 * count).suffix(Int(count) - 1) {
      waiting.append(ticket)
      backlog.insert(ticket)
      runs.append(runAll(&backlog, &waiting))
    }
    for number in 0..<UInt64(2 * count) {
      backlog.add(Backlog.Fetcher(number: number, runner: runner, executors: [.shell], capacity: 1))
      runs.append(runAll(&backlog, &waiting))
    }
    let (order, most, read) = (runs.flatMap(\.order), runs.map(\.most).max()!, runs.map(\.read).reduce(0, +))
    #expect(order == [count] + Array(0..<count) + Array((count + 1)..<(2 * count)))
    #expect(most <= 4 * size && read <= 4 * count && backlog.isWhole, "\(most) in memory, \(read) read")
  }

  private func sized(_ count: Int64, cpus: (Int) -> Int) -> (Backlog, [Backlog.Ticket]) {
    var backlog = Backlog(window: 20)
    backlog.add(runner, concurrency: 2, executors: nil, isOpen: true, isLoaded: true)
    backlog.waiting.restart(runner)
    let tickets = (0..<count).map { position in
      sampleTicket(position) { $0.resources = ResourceAmounts(["cpus": cpus(Int(position))]) }
    }
    return (backlog, tickets)
  }

  @Test func `sizes without room stay in the store, and are not read again while others pass`() {
    var (backlog, waiting) = sized(600) { $0 < 590 ? 5 + $0 % 4 : 1 }
    var (order, read) = ([Int64](), 0)
    for _ in 0..<100 {
      read += readOn(&backlog, waiting)
      #expect(backlog.count <= 80)
      guard let ticket = backlog.next(of: [runner], within: 1)?.ticket else { continue }
      order.append(ticket.position)
      waiting.removeAll { $0.id == ticket.id }
      backlog.drop(ticket.id)
    }
    #expect(order == Array(590..<600))
    #expect(read <= 700)
  }

  @Test func `the search for other sizes stops at 64`() {
    let (fresh, waiting) = sized(600) { 1 + $0 }
    var backlog = fresh
    let read = readOn(&backlog, waiting)
    #expect(read == 80)
    #expect(backlog.waiting.hasUnseenJobs)
  }

  @Test func `a burst of other jobs does not make the jobs of an unwanted executor be read again`() {
    var waiting = plain(600)
    var backlog = Backlog(window: 10)
    backlog.add(runner, concurrency: 1, executors: [.echo], isOpen: true, isLoaded: true)
    backlog.waiting.restart(runner)
    #expect(runAll(&backlog, &waiting).read >= 600)
    for burst in Int64(1)...3 {
      waiting += (0..<100).map { sampleTicket(1000 * burst + $0) }
      for ticket in waiting.suffix(100) { backlog.insert(ticket) }
      let read = runAll(&backlog, &waiting).read
      #expect(waiting == plain(600) && read <= 200, "\(read) read")
    }
  }

  @Test func `a held-back job that was evicted still expires`() {
    var backlog = Backlog(window: 10)
    backlog.add(runner, concurrency: 2, executors: nil, isOpen: true, isLoaded: true)
    let now = Timestamp(milliseconds: 5)
    let waiting = (Int64(0)..<30).map { position in
      sampleTicket(position) {
        ($0.limit, $0.startBefore) = (.init(key: "k", concurrency: 1), position == 15 ? now : nil)
      }
    }
    for ticket in waiting {
      backlog.insert(ticket)
      _ = backlog.next(at: .now)
    }
    #expect(backlog.waiting.elapsed(at: now).isEmpty && backlog.waiting.wantsMore)
    let (queries, limit) = backlog.beginPages(at: now)
    let expired = backlog.takePages(queries.mapValues { page($0, of: waiting, limit: limit) }, at: now)
    #expect(expired.map(\.id) == [waiting[15].id])
  }

  @Test func `held-back jobs are not read again when other jobs arrive, or when their two limits take turns`() {
    var limit = ConcurrencyLimit(key: "k", concurrency: 9)
    limit.rate = StartRate(starts: 1, seconds: 1)
    var waiting = (Int64(0)..<1000).map { position in
      var ticket = sampleTicket(position) { $0.limit = limit }
      ticket.caller = "busy"
      return ticket
    }
    var backlog = Backlog(window: 10, perCaller: 1)
    backlog.add(runner, concurrency: 4, executors: nil, isOpen: true, isLoaded: true)
    backlog.waiting.restart(runner)
    var now = ContinuousClock.now
    /// Starts all jobs that can start, and ends those of other callers. Returns how many were read for that.
    func startAll() -> Int {
      var read = 0
      repeat {
        read += readOn(&backlog, waiting)
        while let ticket = backlog.next(at: now)?.ticket {
          waiting.removeAll { $0.id == ticket.id }
          if ticket.caller != "busy" { backlog.drop(ticket.id) }
        }
      } while backlog.waiting.wantsMore
      return read
    }
    #expect(startAll() >= 1000)
    var read = 0
    for position in Int64(0)..<6 {
      // First only the caller's limit holds, then only the rate, or the other way round.
      if position.isMultiple(of: 2) { now += .seconds(1) } else { backlog.drop(sampleTicket(position).id) }
      read += startAll()
      if position.isMultiple(of: 2) { backlog.drop(sampleTicket(position).id) } else { now += .seconds(1) }
      read += startAll()
    }
    waiting += plain(1050).suffix(50)
    for ticket in waiting.suffix(50) { backlog.insert(ticket) }
    read += startAll()
    #expect(waiting.map(\.position) == Array(7..<1000) && read < 200, "\(read) read")
  }

  /// A shared store announces a position, and a former owner sends jobs by rank.
  @Test(arguments: [true, false])
  func `during a transfer, the jobs that may not start yet stay in the store`(isShared: Bool) {
    var backlog = Backlog(window: 10)
    backlog.add(runner, concurrency: 1, executors: nil, isOpen: true, isLoaded: true)
    let transfer = Backlog.Transfer(runner: runner, giver: NodeName(trusted: "n"))
    if isShared { backlog.transfers.expectJobs(after: 99, of: transfer) } else { backlog.transfers.begin(transfer) }
    var waiting = (1000..<1500).map { ticket($0, priority: isShared ? 5 : $0.isMultiple(of: 2) ? 0 : -5) } + plain(100)
    for ticket in waiting { backlog.insert(ticket) }
    backlog.transfers.advance(transfer, to: 99)
    var (order, most) = ([Int64](), 0)
    for _ in 0..<200 {
      if let start = backlog.next(at: .now) {
        order.append(start.ticket.position)
        waiting.removeAll { $0.id == start.ticket.id }
        backlog.drop(start.ticket.id)
      }
      readOn(&backlog, waiting)
      most = max(most, backlog.count)
    }
    #expect(order == Array(0..<100) && most < 50)
  }

  enum Mix: CaseIterable {
    case priorities, ascendingTimes, fasterThanTheyRun, descendingTimes, oneTime, timesAndPriorities
  }

  @Test(arguments: Mix.allCases)
  func `priorities and start times neither fill the memory nor make jobs be read again and again`(mix: Mix) {
    let (count, size) = (3000, 50)
    let tickets = plain(Int64(count)).map { plain in
      var (ticket, options, number) = (plain, JobOptions(), plain.position)
      if mix == .priorities || mix == .timesAndPriorities { options.priority = Int(number * 7 % 11 - 5) }
      let time: Int64? =
        switch mix {
        case .priorities: nil
        case .ascendingTimes: 1 + number
        case .fasterThanTheyRun: 1 + number / 3
        case .descendingTimes: Int64(count) - number
        case .oneTime: 100
        case .timesAndPriorities: 1 + number * 37 % 1000
        }
      ticket.timing = Rare(JobTiming(options, notBefore: time.map(Timestamp.init(milliseconds:))))
      return ticket
    }
    var backlog = Backlog(aging: 20, window: size)
    backlog.add(runner, concurrency: 1, executors: nil, isOpen: true, isLoaded: true)
    var (most, read) = (0, 0)
    for ticket in tickets {
      backlog.insert(ticket)
      most = max(most, backlog.count)
    }
    var waiting = Dictionary(uniqueKeysWithValues: tickets.map { ($0.id, $0) })
    func finish(_ start: Backlog.Start) {
      #expect(waiting.removeValue(forKey: start.ticket.id) != nil)
      backlog.drop(start.ticket.id)
    }
    // One job starts in each millisecond.
    for step in 1...Int64(2 * count) where !waiting.isEmpty {
      let now = Timestamp(milliseconds: step)
      _ = backlog.waiting.elapsed(at: now)
      // A slot is free while the page is read.
      if backlog.waiting.wantsMore, let start = backlog.next(at: .now) { finish(start) }
      read += readOn(&backlog, Array(waiting.values), at: now)
      _ = backlog.waiting.elapsed(at: now)
      most = max(most, backlog.count)
      if let start = backlog.next(at: .now) { finish(start) }
    }
    #expect(waiting.isEmpty && most <= 10 * size && read <= 4 * count, "\(most) in memory, \(read) read")
  }
}
