import ExactText
import TestKit
import Testing

@testable import JobModel
@testable import Queueing

@Suite("The backlog of a queue", .timeLimit(.minutes(5)))
struct BacklogTests {
  private let shell = ExecutorName(trusted: "shell")
  private let python = ExecutorName(trusted: "python")
  private let r = RunnerName(trusted: "r")
  private let s = RunnerName(trusted: "s")

  private func ticket(_ position: Int64, executor: ExecutorName? = nil) -> Backlog.Ticket {
    Backlog.Ticket(id: id(position), runner: r, executor: executor ?? shell, position: position)
  }
  private func id(_ position: Int64) -> JobID { JobID(trusted: "job-\(position)") }

  private func backlog(concurrency: Int = 1, isOpen: Bool = true, isLoaded: Bool = true) -> Backlog {
    var backlog = Backlog()
    backlog.add(r, concurrency: concurrency, executors: nil, isOpen: isOpen, isLoaded: isLoaded)
    return backlog
  }

  /// Starts and ends jobs one after another.
  private func drained(_ backlog: inout Backlog) -> [Int64] {
    var order: [Int64] = []
    while let start = backlog.next() {
      order.append(start.ticket.position)
      backlog.drop(start.ticket.id)
    }
    return order
  }

  @Test("jobs start in the order of their positions, in whatever order they come")
  func order() {
    var backlog = backlog()
    var random = TestSeed.generator()
    for position in (Int64(0)..<500).shuffled(using: &random) { backlog.insert(ticket(position)) }
    // Once more is no second time.
    for position in (Int64(0)..<500).shuffled(using: &random) { backlog.insert(ticket(position)) }
    #expect(backlog.count == 500)
    #expect(drained(&backlog) == Array(0..<500))
    #expect(backlog.isEmpty)
  }

  @Test func `a job that is queued again before its runner is done with it runs again`() {
    var backlog = backlog()
    backlog.insert(ticket(1))
    #expect(backlog.next()?.ticket.id == id(1))
    backlog.release(id(1))
    backlog.insertAgain(ticket(5, priority: 0).renamed(id(1)))
    #expect(backlog.next() == nil)
    backlog.drop(id(1))
    #expect(backlog.next()?.ticket.position == 5)
    backlog.insertAgain(ticket(6, priority: 0).renamed(id(1)))
    backlog.withdraw(id(1))
    backlog.drop(id(1))
    #expect(backlog.next() == nil)
  }

  @Test func `a new job with the id of a deleted one runs when the runner is done with that`() {
    var backlog = backlog()
    backlog.insert(ticket(1))
    #expect(backlog.next()?.ticket.id == id(1))
    backlog.release(id(1))
    backlog.withdraw(id(1))
    backlog.insert(ticket(5).renamed(id(1)))
    #expect(backlog.next() == nil)
    backlog.drop(id(1))
    #expect(backlog.next()?.ticket.position == 5)
  }

  @Test func `workers that wait have slots of their runner, before the node and within its concurrency`() {
    var backlog = backlog(concurrency: 3)
    func adjust(_ workers: RunnerWorkers) {
      backlog.adjust(
        r, concurrency: 3, executors: [shell], isPaused: false, workers: workers, leasedExecutors: nil)
    }
    adjust(.remote)
    for position in Int64(1)...5 { backlog.insert(ticket(position, executor: position == 1 ? python : shell)) }
    #expect(backlog.next() == nil && !backlog.isFree(for: r))
    backlog.add(Backlog.Fetcher(number: 7, runner: r, executors: [shell], capacity: 1))
    backlog.add(Backlog.Fetcher(number: 8, runner: r, executors: nil, capacity: 100))
    #expect(backlog.hasFetcher(of: r))
    var starts: [Backlog.Start] = []
    while let start = backlog.next() { starts.append(start) }
    #expect(starts.map(\.ticket.position) == [2, 1, 3] && starts.map(\.fetcher) == [7, 8, 8])
    backlog.removeFetcher(8)
    backlog.drop(id(1))
    #expect(backlog.next() == nil)
    adjust(.both)
    let local = backlog.next()
    #expect(local?.ticket.position == 4 && local?.fetcher == nil)
    // One that a worker has from before takes a slot, and frees it.
    backlog.drop(id(2))
    backlog.resume(ticket(9), on: r, at: .now)
    #expect(backlog.next() == nil)
    backlog.drop(id(9))
    #expect(backlog.next()?.ticket.position == 5)
  }

  private func ticket(_ position: Int64, priority: Int, from: Int64? = nil, until: Int64? = nil) -> Backlog.Ticket {
    var options = JobOptions()
    options.priority = priority
    options.startBefore = until.map(Timestamp.init(milliseconds:))
    var ticket = ticket(position)
    ticket.timing = Rare(JobTiming(options, notBefore: from.map(Timestamp.init(milliseconds:))))
    return ticket
  }

  @Test func `the highest priority goes first, and one start in so many to whoever waits longest`() {
    for (aging, order) in [(0, [5, 6, 7, 8, 3, 4, 1, 2]), (2, [5, 1, 6, 2, 7, 3, 8, 4])] as [(Int, [Int64])] {
      var backlog = Backlog(aging: aging)
      backlog.add(r, concurrency: 1, executors: nil, isOpen: true, isLoaded: true)
      for (position, priority) in [(1, -5), (2, -5), (3, 0), (4, 0), (5, 9), (6, 9), (7, 9), (8, 9)] {
        backlog.insert(ticket(Int64(position), priority: priority))
      }
      #expect(backlog.waiting.count(before: id(3)) == 4 && backlog.waiting.count(before: id(2)) == 7)
      #expect(drained(&backlog) == order, "aging \(aging)")
    }
  }

  @Test func `of the jobs of one key each has its turn, also when one that had it is withdrawn`() {
    func limited(_ position: Int64) -> Backlog.Ticket {
      var options = JobOptions()
      options.limit = ConcurrencyLimit(key: "customer", concurrency: 1)
      var ticket = ticket(position)
      ticket.timing = Rare(JobTiming(options, notBefore: nil))
      return ticket
    }
    var backlog = backlog(concurrency: 2)
    for position in Int64(1)...5 { backlog.insert(limited(position)) }
    backlog.insert(ticket(6))
    #expect(backlog.next()?.ticket.position == 1)
    // Others are not held up.
    #expect(backlog.next()?.ticket.position == 6 && backlog.next() == nil)
    // Its end lets the second in, which is withdrawn before anything can start.
    backlog.setOpen(r, false)
    backlog.drop(id(1))
    backlog.withdraw(id(2))
    backlog.setOpen(r, true)
    for position in Int64(3)...5 {
      #expect(backlog.next()?.ticket.position == position && backlog.next() == nil)
      backlog.drop(id(position))
    }
    #expect(backlog.isEmpty)
  }

  /// The jobs that start at an instant.
  private func starts(_ backlog: inout Backlog, at time: ContinuousClock.Instant) -> [Int64] {
    var positions: [Int64] = []
    while let start = backlog.next(at: time) { positions.append(start.ticket.position) }
    return positions
  }

  @Test func `a runner starts no more jobs in a time than its rate says, however many have ended`() {
    var backlog = backlog(concurrency: 100)
    backlog.adjust(
      r, concurrency: 100, executors: nil, isPaused: false, rate: StartRate(starts: 3, seconds: 10))
    let start = ContinuousClock.now
    for position in Int64(1)...8 { backlog.insert(ticket(position)) }
    #expect(!backlog.isFree(for: r) && backlog.opening(at: start) == nil)
    #expect(starts(&backlog, at: start) == [1, 2, 3] && backlog.opening(at: start) == start + .seconds(10))
    for position in Int64(1)...3 { backlog.drop(id(position)) }
    #expect(starts(&backlog, at: start + .seconds(9)) == [])
    #expect(starts(&backlog, at: start + .seconds(10)) == [4, 5, 6])
    #expect(starts(&backlog, at: start + .seconds(15)) == [])
    #expect(starts(&backlog, at: start + .seconds(30)) == [7, 8] && backlog.opening(at: start + .seconds(30)) == nil)
    // What could not start did not.
    for position in Int64(9)...11 { backlog.insert(ticket(position)) }
    #expect(starts(&backlog, at: start + .seconds(30)) == [9])
    backlog.putBack(ticket(9))
    #expect(starts(&backlog, at: start + .seconds(30)) == [9])
  }

  @Test func `a key with both limits starts its next job although the one before it was withdrawn`() {
    var options = JobOptions()
    options.limit = ConcurrencyLimit(key: "k", concurrency: 1, rate: StartRate(starts: 1, seconds: 60))
    var backlog = backlog(concurrency: 2)
    for position in Int64(1)...3 {
      var ticket = ticket(position)
      ticket.timing = Rare(JobTiming(options, notBefore: nil))
      backlog.insert(ticket)
    }
    let start = ContinuousClock.now
    #expect(starts(&backlog, at: start) == [1])
    backlog.drop(id(1))
    backlog.withdraw(id(2))
    #expect(starts(&backlog, at: start + .seconds(1)) == [])
    #expect(starts(&backlog, at: start + .seconds(60)) == [3])
  }

  @Test func `jobs of one key start as often as its rate says, in their order, and hold up no others`() {
    func limited(_ position: Int64, _ key: String, concurrency: Int = 10_000) -> Backlog.Ticket {
      var options = JobOptions()
      options.limit = ConcurrencyLimit(
        key: .init(key), concurrency: concurrency, rate: StartRate(starts: 2, seconds: 1))
      var ticket = ticket(position)
      ticket.timing = Rare(JobTiming(options, notBefore: nil))
      return ticket
    }
    var backlog = backlog(concurrency: 100)
    let start = ContinuousClock.now
    for position in Int64(1)...5 { backlog.insert(limited(position, "a")) }
    backlog.insert(limited(6, "b"))
    backlog.insert(ticket(7))
    #expect(
      starts(&backlog, at: start) == [1, 2, 6, 7] && backlog.waiting.blockingKey(of: id(3)) == .named(ExactText("a"))
        && backlog.waiting.blockingKey(of: id(1)) == nil)
    #expect(backlog.opening(at: start) == start + .seconds(1))
    backlog.insert(limited(8, "a"))
    #expect(starts(&backlog, at: start + .milliseconds(999)) == [])
    #expect(starts(&backlog, at: start + .seconds(1)) == [3, 4])
    backlog.withdraw(id(5))
    #expect(starts(&backlog, at: start + .seconds(2)) == [8] && backlog.isEmpty)
    // With both bounds, the narrower one counts.
    for position in Int64(11)...13 { backlog.insert(limited(position, "c", concurrency: 1)) }
    #expect(starts(&backlog, at: start + .seconds(9)) == [11])
    #expect(starts(&backlog, at: start + .seconds(20)) == [] && backlog.opening(at: start + .seconds(20)) == nil)
    backlog.drop(id(11))
    #expect(starts(&backlog, at: start + .seconds(20)) == [12])
  }

  @Test func `a job starts when its time has come, and not when it is too late`() {
    func at(_ milliseconds: Int64) -> Timestamp { Timestamp(milliseconds: milliseconds) }
    var backlog = backlog()
    backlog.insert(ticket(1, priority: 0, from: 100))
    backlog.insert(ticket(2, priority: 0, from: 50, until: 60))
    backlog.insert(ticket(3, priority: 0, until: 40))
    backlog.insert(ticket(4, priority: 0, from: 70))
    #expect(backlog.count == 4 && backlog.waiting.due == at(40))
    #expect(backlog.waiting.elapsed(at: at(39)).isEmpty)
    #expect(backlog.waiting.elapsed(at: at(40)).map(\.id) == [id(3)])
    #expect(backlog.next() == nil && backlog.waiting.due == at(50))
    #expect(backlog.waiting.elapsed(at: at(55)).isEmpty)
    #expect(backlog.next()?.ticket.id == id(2))
    // It has started in time.
    #expect(backlog.waiting.elapsed(at: at(80)).isEmpty)
    backlog.drop(id(2))
    backlog.endDelay(ticket(1, priority: 0))
    #expect(drained(&backlog) == [1, 4])
    #expect(backlog.waiting.elapsed(at: at(200)).isEmpty && backlog.isEmpty && backlog.waiting.due == nil)
  }

  @Test("a job that was admitted beyond the window is not made to wait again by a snapshot from before")
  func admittedDuringSnapshot() {
    var backlog = Backlog(window: 2)
    backlog.add(r, concurrency: 1, executors: nil, isOpen: false, isLoaded: true)
    for position in Int64(1)...10 { backlog.insert(ticket(position)) }
    let dependent = sampleTicket(11) { $0.after = [id(0)] }
    backlog.insert(dependent)
    #expect(backlog.waiting.takeDependent() == [dependent])
    let reading = backlog.beginReading()
    backlog.admit(dependent.id, isStored: true)
    #expect(!backlog.knows(dependent.id))
    backlog.apply(Backlog.Snapshot(waiting: [dependent]), of: [r], since: reading)
    #expect(backlog.waiting.takeDependent().isEmpty)
  }

  @Test("a job that is put back, or queued again, starts before those that were queued later")
  func putBack() {
    var backlog = backlog()
    for position in Int64(1)...3 { backlog.insert(ticket(position)) }
    #expect(backlog.next()?.ticket == ticket(1))
    backlog.putBack(ticket(1))
    #expect(backlog.next()?.ticket == ticket(1))
    backlog.drop(id(1))
    backlog.insert(ticket(1))
    #expect(drained(&backlog) == [1, 2, 3])
  }

  @Test("a withdrawn job does not start, and can come back once")
  func withdraw() {
    var backlog = backlog()
    for position in Int64(1)...4 { backlog.insert(ticket(position)) }
    let found = [1, 3, 3].map { backlog.withdraw(id($0)) }
    #expect(found == [true, true, false])
    for _ in 0..<3 {
      backlog.insert(ticket(3))
      backlog.withdraw(id(3))
    }
    backlog.insert(ticket(3))
    #expect(drained(&backlog) == [2, 3, 4])
  }

  @Test("a runner takes only what it may execute, and of that the first")
  func executors() {
    var backlog = Backlog()
    backlog.add(r, concurrency: 9, executors: [python], isOpen: true, isLoaded: true)
    backlog.insert(ticket(1))
    backlog.insert(ticket(2, executor: python))
    #expect(backlog.next() == Backlog.Start(ticket: ticket(2, executor: python), runner: r))
    #expect(backlog.next() == nil)
    backlog.add(s, concurrency: 1, executors: nil, isOpen: true, isLoaded: true)
    #expect(backlog.next() == Backlog.Start(ticket: ticket(1), runner: s))
  }

  @Test("a slot is free when the end of its job is about to be written, and the job is known until it is on disk")
  func release() {
    var backlog = backlog()
    backlog.insert(ticket(1))
    backlog.insert(ticket(2))
    #expect(backlog.next()?.ticket == ticket(1))
    #expect(backlog.next() == nil)
    backlog.release(id(1))
    #expect(backlog.knows(id(1)))
    // A stale view of the store does not bring it back.
    backlog.insert(ticket(1))
    #expect(backlog.next()?.ticket == ticket(2))
    backlog.release(id(1))
    backlog.drop(id(1))
    #expect(backlog.next() == nil)
    backlog.drop(id(2))
    #expect(!backlog.knows(id(1)))
    #expect(backlog.isFree(for: r))
  }

  @Test(
    "a job that runs elsewhere takes a slot until the store says that it runs no more, and goes first when it waits")
  func elsewhere() {
    var backlog = backlog(isLoaded: false)
    backlog.insert(ticket(2))
    #expect(backlog.next() == nil, "nothing starts before the store was read")
    #expect(backlog.unloadedRunners == [r])
    var reading = backlog.beginReading()
    backlog.apply(Backlog.Snapshot(waiting: [ticket(2)], running: [(id(1), r)]), of: [r], since: reading)
    #expect(backlog.next() == nil)
    #expect(backlog.unloadedRunners == [] && backlog.elsewhere == [r: [id(1)]])
    #expect(!backlog.isFree(for: r))
    // Queued again: inserted first, then the slot is free.
    reading = backlog.beginReading()
    backlog.apply(Backlog.Snapshot(waiting: [ticket(1), ticket(2)]), of: [r], since: reading)
    #expect(backlog.elsewhere == [:])
    #expect(drained(&backlog) == [1, 2])
  }

  @Test("a long backlog is read beside jobs that came meanwhile, each job once, in order, and in one pass")
  func longBacklog() {
    var backlog = backlog(isLoaded: false)
    let reading = backlog.beginReading()
    let all = Int64(0)..<20_000
    for position in all where position > 15_000 || position.isMultiple(of: 7) { backlog.insert(ticket(position)) }
    backlog.apply(Backlog.Snapshot(waiting: all.map { ticket($0) }), of: [r], since: reading)
    #expect(backlog.count == all.count)
    #expect(drained(&backlog) == Array(all))
  }

  @Test("an older reading says nothing of what runs, once a newer one was applied")
  func olderReading() {
    var backlog = backlog()
    let (older, newer) = (backlog.beginReading(), backlog.beginReading())
    backlog.apply(Backlog.Snapshot(waiting: [ticket(1)]), of: [r], since: newer)
    backlog.apply(Backlog.Snapshot(running: [(id(1), r)]), of: [r], since: older)
    #expect(backlog.elsewhere == [:])
    #expect(backlog.next()?.ticket == ticket(1))
  }

  @Test("a job that was held here while the store was read is no job elsewhere")
  func heldMeanwhile() {
    var backlog = backlog(concurrency: 2)
    for position in Int64(1)...4 { backlog.insert(ticket(position)) }
    #expect(backlog.next()?.ticket == ticket(1))
    let reading = backlog.beginReading()
    // One ends while the store is read, and the next starts and ends as well.
    backlog.drop(id(1))
    #expect(backlog.next()?.ticket == ticket(2))
    backlog.drop(id(2))
    backlog.apply(
      Backlog.Snapshot(waiting: [ticket(3), ticket(4)], running: [(id(1), r), (id(2), r)]), of: [r], since: reading)
    #expect(backlog.next()?.ticket == ticket(3))
    #expect(backlog.next()?.ticket == ticket(4))
  }

  @Test(
    "a job whose start was refused since it runs takes the slot that it was given, also when the store is being read")
  func occupied() {
    var backlog = backlog()
    backlog.insert(ticket(1))
    backlog.insert(ticket(2))
    #expect(backlog.next()?.ticket == ticket(1))
    let reading = backlog.beginReading()
    backlog.occupy(id(1), of: r)
    #expect(backlog.next() == nil)
    backlog.apply(Backlog.Snapshot(waiting: [ticket(2)], running: [(id(1), r)]), of: [r], since: reading)
    #expect(backlog.next() == nil)
    backlog.vacate(id(1), of: r)
    #expect(backlog.next()?.ticket == ticket(2))
  }

  @Test("runners of one queue: what runs elsewhere takes a slot of the queue, whichever runner executes it")
  func sharedQueue() {
    var backlog = backlog()
    backlog.add(s, concurrency: 1, executors: nil, isOpen: true, isLoaded: true)
    let reading = backlog.beginReading()
    // Both were for one runner; the other one executed one of them.
    backlog.apply(
      Backlog.Snapshot(waiting: [ticket(3)], running: [(id(1), r), (id(2), r)]), of: [r, s], since: reading)
    #expect(backlog.next() == nil)
    backlog.vacate(id(1), of: r)
    #expect(backlog.next()?.runner == s)
    backlog.drop(id(3))
    // A closed runner lends no slot: the job that is for it may be executed by the other one.
    backlog.setOpen(r, false)
    backlog.insert(ticket(3))
    #expect(backlog.next() == nil)
    backlog.setOpen(r, true)
    #expect(backlog.next()?.runner == s)
    // An unread runner holds up its whole queue: what waits for it may have been queued before.
    backlog.drop(id(3))
    backlog.add(RunnerName(trusted: "t"), concurrency: 1, executors: nil, isOpen: true, isLoaded: false)
    backlog.insert(ticket(4))
    #expect(backlog.next() == nil)
  }

  @Test("a runner that is added again counts what it still executes")
  func addedAgain() {
    var backlog = backlog()
    backlog.insert(ticket(1))
    backlog.insert(ticket(2))
    #expect(backlog.next()?.ticket == ticket(1))
    backlog.remove(r)
    backlog.add(r, concurrency: 1, executors: nil, isOpen: true, isLoaded: true)
    #expect(backlog.next() == nil)
    backlog.drop(id(1))
    #expect(backlog.next()?.ticket == ticket(2))
  }

  @Test("nothing starts on a closed runner, or while the queue is held")
  func closed() {
    var backlog = backlog(isOpen: false)
    backlog.insert(ticket(1))
    #expect(backlog.next() == nil)
    backlog.setOpen(r, true)
    backlog.starts = .none
    #expect(backlog.next() == nil)
    backlog.starts = .all
    #expect(backlog.next()?.ticket == ticket(1))
  }

  @Test("of a queue that tries whether jobs can start, one does, and it is the first")
  func trying() {
    var backlog = backlog(concurrency: 3)
    for position in [3, 1, 2] { backlog.insert(ticket(Int64(position))) }
    backlog.starts = .one
    #expect(!backlog.isFree(for: r))
    #expect(backlog.next()?.ticket == ticket(1))
    #expect(backlog.next() == nil)
    #expect(backlog.starts == .none)
    // It could not: it is the first again, and the only one.
    backlog.putBack(ticket(1))
    backlog.starts = .one
    #expect(backlog.next()?.ticket == ticket(1))
    #expect(backlog.next() == nil)
    backlog.starts = .all
    #expect(backlog.next()?.ticket == ticket(2))
    #expect(backlog.next()?.ticket == ticket(3))
  }

  @Test func `a transfer holds back the jobs of lower priorities, and none of a higher one`() {
    let transfer = Backlog.Transfer(runner: r, giver: NodeName(trusted: "n"))
    var backlog = backlog(concurrency: 9)
    for (position, priority) in [(1, 0), (50, 100), (70, 100), (90, 101)] {
      backlog.insert(ticket(Int64(position), priority: priority))
    }
    backlog.transfers.begin(transfer)
    backlog.transfers.expect(40, priority: 100, of: transfer)
    #expect(backlog.next()?.ticket.position == 90 && backlog.next() == nil)
    backlog.transfers.advance(transfer, to: 60, priority: 100)
    #expect(backlog.next()?.ticket.position == 50 && backlog.next() == nil)
    backlog.transfers.advance(transfer, to: 1, priority: 0)
    #expect([backlog.next(), backlog.next()].map { $0?.ticket.position } == [70, 1])
  }

  @Test("while jobs come from a former owner, nothing starts that is behind one that has not come")
  func transfer() {
    let transfer = Backlog.Transfer(runner: r, giver: NodeName(trusted: "n"))
    var backlog = backlog(concurrency: 2)
    backlog.insert(ticket(100))
    backlog.transfers.begin(transfer)
    #expect(backlog.next() == nil)
    #expect(!backlog.isFree(for: r))
    backlog.transfers.expect(5, of: transfer)
    backlog.insert(ticket(5))
    #expect(backlog.next() == nil)
    backlog.transfers.advance(transfer, to: 5)
    #expect(backlog.next()?.ticket == ticket(5))
    #expect(backlog.next() == nil)
    // One before it was queued again there.
    backlog.transfers.expect(3, of: transfer)
    backlog.insert(ticket(5))
    backlog.insert(ticket(3))
    backlog.transfers.advance(transfer, to: 3)
    #expect(backlog.next()?.ticket == ticket(3))
    #expect(backlog.next() == nil)
    backlog.drop(id(3))
    backlog.transfers.end(transfer)
    #expect(backlog.next()?.ticket == ticket(100))
  }

  @Test("what a former owner still runs takes slots, until it says otherwise")
  func runningAtGiver() {
    let transfer = Backlog.Transfer(runner: r, giver: NodeName(trusted: "n"))
    var backlog = backlog(concurrency: 2)
    for position in Int64(1)...3 { backlog.insert(ticket(position)) }
    backlog.setRunning([JobID(trusted: "x"), JobID(trusted: "y")], at: transfer)
    #expect(backlog.next() == nil)
    backlog.setRunning([JobID(trusted: "y")], at: transfer)
    #expect(backlog.next()?.ticket == ticket(1))
    #expect(backlog.next() == nil)
    backlog.setRunning([], at: transfer)
    #expect(backlog.next()?.ticket == ticket(2))
    #expect(backlog.next() == nil)
  }
}

extension Backlog.Ticket {
  fileprivate func renamed(_ id: JobID) -> Backlog.Ticket {
    Backlog.Ticket(id: id, runner: runner, executor: executor, position: position, timing: timing)
  }
}

extension Backlog {
  /// Where no rate matters.
  mutating func next() -> Start? { next(at: .now) }
}
