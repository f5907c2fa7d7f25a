import Foundation
import Gossip
import JobFixtures
import TestKit
import Testing

@testable import JobModel
@testable import Queueing

/// A runner with more blocked jobs than it watches, beside a model of its store and of the jobs that they wait for.
/// Every read, lookup and write takes effect at one random instant, and is answered at a later one.
private struct ParkingModel {
  struct Row {
    let id: JobID
    var position: Int64
    let options: JobOptions
    var unmet: [JobID]?
    var status = JobStatus.queued
    /// Whether this process has looked up its dependencies since it was queued.
    var wasExamined = false

    var ticket: Backlog.Ticket {
      Backlog.Ticket(
        id: id, runner: ParkingModel.runner, executor: .shell, position: position,
        timing: Rare(JobTiming(options, notBefore: nil, unmet: unmet)))
    }
  }

  /// What the task for the parked jobs is in the middle of.
  enum Examiner {
    case idle
    case asking(BlockedJobQuery, limit: Int)
    case answered([WaitingJob])
    case lookingUp([Backlog.Ticket], left: [JobID], statuses: [JobID: JobStatus])
    case storing
  }

  static let runner = RunnerName(trusted: "r")
  /// The first half of them end on this node.
  static let dependencies = (0..<12).map { JobID(trusted: "d\($0)") }

  let size: Int
  var random: SeededGenerator
  var backlog: Backlog
  var rows: [Row] = []
  var ends: [JobID: Bool] = [:]
  var watched: [Backlog.Ticket] = []
  var examiner = Examiner.idle
  /// The outcomes to store, and those that are stored but not yet applied to the backlog.
  var unwritten: [(ticket: Backlog.Ticket, outcome: JobDependencies.Outcome)] = []
  var written: [Backlog.Ticket] = []
  var pageRead: (queries: [RunnerName: BacklogQuery], limit: Int, pages: [RunnerName: BacklogPage]?)?
  var lastPosition: Int64 = 0
  var instant = ContinuousClock.now
  var now = Timestamp(milliseconds: 0)
  var visits = 0
  var violations: [String] = []

  init(seed: UInt64) {
    random = SeededGenerator(seed: seed)
    size = [2, 4, 8].randomElement(using: &random)!
    backlog = Backlog()
    restart()
  }

  private mutating func chance(_ oneIn: Int) -> Bool { Int.random(in: 0..<oneIn, using: &random) == 0 }
  private func index(_ id: JobID) -> Int { Int(id.rawValue)! }
  private var waiting: [Backlog.Ticket] { rows.filter { $0.status == .queued }.map(\.ticket) }
  private func isCurrent(_ ticket: Backlog.Ticket) -> Bool {
    backlog.waiting.dependent(ticket.id)?.position == ticket.position
  }

  private func isMet(_ dependency: JobID, for row: Row) -> Bool {
    ends[dependency].map { $0 || row.options.onFailure == .run } ?? false
  }

  mutating func restart() {
    backlog = Backlog(window: size)
    (watched, examiner, unwritten, written, pageRead) = ([], .idle, [], [], nil)
    for index in rows.indices { rows[index].wasExamined = false }
    backlog.add(Self.runner, concurrency: 1, executors: nil, isOpen: true, isLoaded: true)
    backlog.waiting.restart(Self.runner)
  }

  private mutating func create() {
    var options = JobOptions()
    options.after = Array(Self.dependencies.shuffled(using: &random).prefix(chance(3) ? 3 : 1))
    options.onFailure = DependencyPolicy.allCases.randomElement(using: &random)!
    if chance(8) { options.startBefore = now + .milliseconds(Int.random(in: 1..<20, using: &random)) }
    // Now and then one comes from another node, with an earlier position or the same as another job.
    lastPosition += 1
    let position = chance(10) ? Int64.random(in: 0...lastPosition, using: &random) : lastPosition
    rows.append(Row(id: JobID(trusted: "\(rows.count)"), position: position, options: options))
    backlog.insert(rows.last!.ticket)
  }

  private mutating func end(_ dependency: JobID, isSuccess: Bool) {
    guard ends[dependency] != true else { return }
    ends[dependency] = isSuccess
    if Self.dependencies.prefix(6).contains(dependency) { backlog.waiting.noteEnded(dependency, isSuccess: isSuccess) }
  }

  private mutating func withdraw(_ id: JobID, as status: JobStatus) {
    backlog.withdraw(id)
    watched.removeAll { $0.id == id }
    rows[index(id)].status = status
  }

  /// One step of the task for the parked jobs.
  /// - Returns: whether it had something to do.
  @discardableResult
  private mutating func examine() -> Bool {
    switch examiner {
    case .idle:
      switch backlog.waiting.nextStep(for: Self.runner, at: instant) {
      case .read(let query, let limit): examiner = .asking(query, limit: limit)
      case .examine(let ids):
        let tickets = ids.compactMap { backlog.waiting.dependent($0) }
        visits += tickets.count
        let (known, unknown) = backlog.waiting.dependencies(of: tickets)
        examiner = .lookingUp(tickets, left: unknown.sorted(), statuses: known)
      case .wait, nil: return false
      }
    case .asking where chance(10):
      backlog.waiting.cancelBlocked(of: Self.runner)
      examiner = .idle
    case .asking(let query, let limit): examiner = .answered(query.answer(from: waiting, limit: limit))
    case .answered(let jobs):
      backlog.takeBlocked(jobs, of: Self.runner, at: now)
      examiner = .idle
    case .lookingUp(let tickets, var left, var found):
      if let id = left.popLast() {
        found[id] = ends[id].map { $0 ? .completed : .failed } ?? .running
        examiner = .lookingUp(tickets, left: left, statuses: found)
        break
      }
      for ticket in tickets where isCurrent(ticket) {
        rows[index(ticket.id)].wasExamined = true
        if let outcome = backlog.waiting.outcome(for: ticket, given: found) { unwritten.append((ticket, outcome)) }
      }
      examiner = .storing
    case .storing:
      guard unwritten.isEmpty, written.isEmpty else { return store() }
      let parked = backlog.waiting.endExamination(of: Self.runner)
      watched.removeAll { parked.contains($0.id) }
      examiner = .idle
    }
    return true
  }

  /// Lets the watches find the ends that decide about a job.
  private mutating func watch() {
    for ticket in watched {
      guard let outcome = JobDependencies.Outcome(ticket, end: { ends[$0] }) else { continue }
      if case .narrowed = outcome { continue }
      unwritten.append((ticket, outcome))
      watched.removeAll { $0.id == ticket.id }
    }
  }

  /// Commits one outcome, or applies one that is committed.
  @discardableResult
  private mutating func store() -> Bool {
    if let ticket = written.popLast() {
      if isCurrent(ticket) { backlog.admit(ticket.id, isStored: true) }
      return true
    }
    guard !unwritten.isEmpty else { return false }
    let (ticket, outcome) = unwritten.removeFirst()
    guard isCurrent(ticket) else { return true }
    let row = rows[index(ticket.id)]
    guard row.status == .queued, row.position == ticket.position else {
      violations.append("\(row.id) is \(row.status) at \(row.position), and is in memory at \(ticket.position)")
      return true
    }
    switch outcome {
    case .stepsEnded(let id, _): Issue.record("\(id) closes no run")
    case .decided(let id, _): Issue.record("\(id) has no branch")
    case .failed(let id, let dependency):
      if row.options.onFailure != .fail || !row.options.after.contains(dependency) || ends[dependency] == nil {
        violations.append("\(id) failed because of \(dependency)")
      }
      withdraw(id, as: .failed)
    case .narrowed(let id, let unmet): rows[index(id)].unmet = unmet
    case .met(let id):
      rows[index(id)].unmet = []
      written.append(ticket)
    case .partlyMet: break
    }
    return true
  }

  /// One step of a page read.
  @discardableResult
  private mutating func readPage() -> Bool {
    if let pages = pageRead?.pages {
      for ticket in backlog.takePages(pages, at: now) { expire(ticket) }
      pageRead = nil
    } else if let (queries, limit, _) = pageRead {
      pageRead!.pages = queries.mapValues { [waiting] in BacklogPage($0, of: waiting, limit: limit) }
    } else {
      guard backlog.waiting.wantsMore else { return false }
      let (queries, limit) = backlog.beginPages(at: now)
      pageRead = (queries, limit, nil)
    }
    return true
  }

  private mutating func expire(_ ticket: Backlog.Ticket) {
    let row = rows[index(ticket.id)]
    if row.options.startBefore! > now { violations.append("\(row.id) expired early") }
    if row.status == .queued { withdraw(row.id, as: .timeout) }
  }

  /// Does what `JobQueue.pump` does. Jobs end as soon as they start.
  private mutating func pump() {
    watched += backlog.waiting.takeDependent()
    for ticket in backlog.waiting.elapsed(at: now) { expire(ticket) }
    while let start = backlog.next(at: instant) {
      let row = rows[index(start.ticket.id)]
      if row.status != .queued { violations.append("\(row.id) is \(row.status), and was to start") }
      if !row.options.after.allSatisfy({ isMet($0, for: row) }) { violations.append("\(row.id) started early") }
      rows[index(row.id)].status = .completed
      backlog.drop(row.id)
    }
    if watched.count > 2 * size { violations.append("\(watched.count) jobs are watched") }
  }

  /// Finishes all that needs no time to pass, so no new sweep. Ends on this node and deadlines must be handled by then.
  private mutating func settle() {
    var steps = 0
    repeat {
      pump()
      watch()
      steps += 1
      guard steps < 100_000 else { return violations.append("it does not come to rest") }
    } while store() || readPage() || examine()
    for row in rows where row.status == .queued {
      if row.options.startBefore.map({ $0 <= now }) == true { violations.append("\(row.id) waits past its deadline") }
      guard let first = row.ticket.dependencies.first else { return violations.append("\(row.id) is lost") }
      if row.wasExamined, !backlog.knows(row.id), Self.dependencies.prefix(6).contains(first), isMet(first, for: row) {
        violations.append("\(row.id) has missed the end of \(first)")
      }
    }
  }

  mutating func advance() {
    switch Int.random(in: 0..<200, using: &random) {
    case 0..<40: create()
    case 40..<43: end(Self.dependencies.randomElement(using: &random)!, isSuccess: !chance(3))
    case 43..<50:
      // `job.stop`, and often `job.retry` at once.
      guard let row = rows.randomElement(using: &random), row.status == .queued else { break }
      withdraw(row.id, as: .failed)
      guard chance(2) else { break }
      lastPosition += 1
      rows[index(row.id)] = Row(id: row.id, position: lastPosition, options: row.options)
      backlog.insertAgain(rows[index(row.id)].ticket)
    case 50: if chance(2) { restart() } else { backlog.waiting.restart(Self.runner) }
    case 51..<55: now = now + .milliseconds(3)
    case 55..<58: instant += .seconds(1)
    case 58..<60: settle()
    case 60..<70: watch()
    case 70..<90: store()
    case 90..<105: readPage()
    default: examine()
    }
    pump()
  }

  /// Ends the dependencies one by one. After each, the sweeps must find all jobs that may start.
  mutating func finish() {
    for dependency in Self.dependencies.shuffled(using: &random) where ends[dependency] != true {
      end(dependency, isSuccess: true)
      func hasReadyJob() -> Bool {
        rows.contains { row in row.status == .queued && row.options.after.allSatisfy { isMet($0, for: row) } }
      }
      for _ in 0...2 * rows.count where hasReadyJob() {
        instant += .seconds(60)
        settle()
      }
      if hasReadyJob() { violations.append("a job still waits after the end of \(dependency)") }
    }
    for _ in 0...2 * rows.count where !waiting.isEmpty {
      instant += .seconds(60)
      settle()
    }
    settle()
    if !waiting.isEmpty || !backlog.isEmpty || !backlog.isWhole { violations.append("the backlog is not empty") }
  }
}

@SimulationThread @Suite("More blocked jobs than are watched", .timeLimit(.minutes(60)))
struct ParkedJobsTests {
  @Test func `no job starts early, none is lost, and an end on this node needs no sweep`() {
    let environment = ProcessInfo.processInfo.environment
    let count = environment["HERO_HISTORIES"].flatMap(UInt64.init) ?? 50
    let first = TestSeed.value
    print("parking histories from seed \(first)")
    var visits = 0
    for seed in first..<(first + count) {
      var model = ParkingModel(seed: seed)
      for _ in 0..<300 where model.violations.isEmpty { model.advance() }
      if model.violations.isEmpty { model.finish() }
      visits += model.visits
      guard model.violations.isEmpty else {
        Issue.record("HERO_SEED=\(seed): \(model.violations.prefix(5).joined(separator: "; "))")
        return
      }
    }
    #expect(visits > 10 * Int(count))
  }

  @Test func `an end releases its earlier dependents even if the job is deleted, but no later ones`() {
    let (runner, deleted) = (sampleTicket(0).runner, JobID(trusted: "deleted"))
    var backlog = Backlog(window: 8)
    backlog.add(runner, concurrency: 1, executors: nil, isOpen: false, isLoaded: true)
    var waiting: [Backlog.Ticket] = []
    func queue(_ positions: Range<Int64>, after id: JobID) {
      let tickets = positions.map { sampleTicket($0) { $0.after = [id] } }
      waiting += tickets
      for ticket in tickets { backlog.insert(ticket) }
    }
    queue(0..<16, after: JobID(trusted: "never"))
    queue(16..<50, after: deleted)
    backlog.waiting.noteEnded(deleted, isSuccess: true)
    queue(50..<60, after: deleted)
    // There is room for a refill, and other jobs end all the time.
    for ticket in waiting.prefix(16) { backlog.withdraw(ticket.id) }
    waiting.removeFirst(16)
    let instant = ContinuousClock.now
    var released: [Int64] = []
    for step in 0..<200 {
      backlog.waiting.noteEnded(JobID(trusted: "other\(step)"), isSuccess: true)
      switch backlog.waiting.nextStep(for: runner, at: instant) {
      case .read(let query, let limit):
        backlog.takeBlocked(query.answer(from: waiting, limit: limit), of: runner, at: .now)
      case .examine(let ids):
        for ticket in ids.compactMap({ backlog.waiting.dependent($0) })
        where backlog.waiting.outcome(for: ticket, given: [:]) == .met(ticket.id) {
          released.append(ticket.position)
          waiting.removeAll { $0.id == ticket.id }
          backlog.admit(ticket.id, isStored: true)
        }
        _ = backlog.waiting.endExamination(of: runner)
      case .wait, nil: break
      }
    }
    #expect(released == Array(16..<50))
  }

  @Test func `a job that is parked during a refill stays beyond the horizon`() {
    var parked = ParkedJobs(batch: 2)
    parked.restart(upTo: 0)
    #expect(parked.nextStep(room: 2, at: .now) == .read(.after(.min), limit: 2))
    parked.park(sampleTicket(7))
    _ = parked.endReading([])
    #expect(parked.horizon == 6)
  }

  @Test func `a visitor does not overtake the jobs that a wake has yet to read`() {
    var backlog = Backlog(window: 4)
    let tickets = (Int64(0)..<9).map { sampleTicket($0) { $0.after = [JobID(trusted: "x")] } }
    backlog.add(tickets[0].runner, concurrency: 1, executors: nil, isOpen: true, isLoaded: true)
    for ticket in tickets { backlog.insert(ticket) }
    let statuses = [JobID(trusted: "x"): JobStatus.completed]
    #expect(backlog.waiting.outcome(for: tickets[8], given: statuses) == .met(tickets[8].id))
    backlog.waiting.noteEnded(JobID(trusted: "x"), isSuccess: true)
    #expect(backlog.waiting.outcome(for: tickets[8], given: statuses) == nil)
  }

  @Test func `an end that is reported again holds back neither its release nor a sweep`() {
    let (id, now) = (JobID(trusted: "x"), ContinuousClock.now)
    let tickets = (Int64(0)..<3).map { sampleTicket($0) { $0.after = [id] } }
    var parked = ParkedJobs(batch: 2)
    parked.restart(upTo: 2)
    parked.noteEnded(id, isSuccess: true)
    #expect(parked.nextStep(room: 2, at: now) == .read(.dependents([id: .min]), limit: 2))
    _ = parked.endReading(Array(tickets.prefix(2)))
    parked.noteEnded(id, isSuccess: true)
    #expect(tickets.map(parked.awaitsWake) == [false, false, true])
    #expect(parked.nextStep(room: 2, at: now) == .read(.after(.min), limit: 2))
  }

  @Test func `five thousand blocked jobs take the memory of two thousand`() {
    var backlog = Backlog(window: 1000)
    backlog.add(sampleTicket(0).runner, concurrency: 1, executors: nil, isOpen: true, isLoaded: true)
    for number in 0..<5000 { backlog.insert(sampleTicket(Int64(number)) { $0.after = [JobID(trusted: "x")] }) }
    let watched = backlog.waiting.takeDependent()
    #expect(watched.count == 2000 && backlog.count == 2250 && !backlog.isWhole)
  }
}
