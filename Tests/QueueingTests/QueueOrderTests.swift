import Foundation
import Gossip
import TestKit
import Testing

@testable import JobModel
@testable import Queueing

// Order and concurrency of one queue over a shared store, whatever becomes of its owners: the protocol of
// docs/internals/storage.md ("Order in a shared store") over the value `Backlog`, with a model of the store, in which a
// row is a job, and of nodes that crash, lose their lease and get it back, are moved from, read stale snapshots and
// miss news. The store's commits are what is checked; they know nothing of `Backlog`.

/// A store and three nodes, driven by a seed. What a node asks of the store reaches it later, and the answer later still.
private struct QueueModel {
  struct Row {
    let position: Int
    /// Its client was told that it is queued.
    var isAcknowledged = false
    var status = JobStatus.queued
    var session: Int?
    var attempt = 0
  }

  /// A step on its way to the store, and its answer on the way back.
  struct Step {
    enum Kind { case start, finish, requeue }
    let kind: Kind
    let job: Int
    let runner: Int
  }

  /// A runner object of a node: it lives as long as it holds jobs.
  struct Runner {
    var backlog: Backlog
    let session: Int
    var isCurrent = true
    /// Jobs whose process runs, and whether they shall be queued again when it has ended.
    var executing: [Int: Bool] = [:]
    var starting: Set<Int> = []
    var isToBeRead = true
    var reading: Int?
    /// What the store said when it was asked, not applied yet.
    var answer: Backlog.Snapshot?

    func holds(_ job: Int) -> Bool { starting.contains(job) || executing[job] != nil }
  }

  struct Node {
    var session: Int
    var isUp = true
    var hasLease = true
    /// Steps that were not committed yet, in order.
    var steps: [Step] = []
    var answers: [(Step, JobStatus?)] = []
  }

  let concurrency: Int
  var random: SeededGenerator
  var rows: [Row] = []
  var nodes: [Node]
  var leases: Set<Int> = []
  var owner: Int?
  var runners: [Int: Runner] = [:]
  private var lastRunner = 0
  private var lastSession = 0
  /// Appends that follow commits, which acknowledge.
  var appends: [Int] = []
  var log: [String] = []
  var violations: [String] = []
  private let name = RunnerName(trusted: "r")

  init(seed: UInt64) {
    random = SeededGenerator(seed: seed)
    concurrency = Int.random(in: 1...3, using: &random) / 2 + 1
    nodes = []
    for _ in 0..<3 { nodes.append(newLife()) }
  }

  private mutating func newLife() -> Node {
    lastSession += 1
    leases.insert(lastSession)
    return Node(session: lastSession)
  }

  private func ticket(_ job: Int) -> Backlog.Ticket {
    Backlog.Ticket(
      id: JobID(trusted: "\(job)"), runner: name, executor: ExecutorName(trusted: "x"),
      position: Int64(rows[job].position))
  }
  private func number(_ id: JobID) -> Int { Int(id.rawValue)! }
  private mutating func chance(_ percent: Int) -> Bool { Int.random(in: 0..<100, using: &random) < percent }
  private func node(of session: Int) -> Int? { nodes.firstIndex { $0.session == session && $0.isUp } }
  private mutating func pick<Element>(_ elements: [Element]) -> Element? { elements.randomElement(using: &random) }

  // MARK: The store

  private mutating func commit(_ step: Step, by session: Int) -> JobStatus? {
    var row = rows[step.job]
    let isMine = owner == session
    switch step.kind {
    case .start:
      guard row.status == .queued, isMine else { return row.status }
      check(startOf: step.job)
      row.status = .running
      row.session = session
      row.attempt += 1
    case .finish, .requeue:
      guard row.status == .running, row.session == session else { return row.status }
      row.status = step.kind == .finish ? .completed : .queued
      row.session = nil
    }
    rows[step.job] = row
    log.append("\(step.kind) \(step.job) by \(session)")
    // News for the owner, which may be lost, and which looks again now and then besides.
    if step.kind != .start, chance(80) { notifyOwner() }
    return nil
  }

  private mutating func notifyOwner() {
    for number in runners.keys where runners[number]!.isCurrent && runners[number]!.session == owner {
      if step(atOwner: number) { runners[number]!.isToBeRead = true }
    }
  }
  private func step(atOwner number: Int) -> Bool { node(of: runners[number]!.session) != nil }

  private mutating func check(startOf job: Int) {
    let running = rows.indices.filter { rows[$0].status == .running }
    if running.count >= concurrency { violations.append("\(job) starts beside \(running)") }
    guard concurrency == 1 else { return }
    let passed = rows.indices.filter {
      rows[$0].status == .queued && rows[$0].isAcknowledged && rows[$0].position < rows[job].position
    }
    if !passed.isEmpty { violations.append("\(job) starts before \(passed)") }
  }

  // MARK: Events

  /// One thing happens.
  mutating func advance(isQuiet: Bool) {
    switch Int.random(in: 0..<(isQuiet ? 60 : 80), using: &random) {
    case 0..<8: if !isQuiet { enqueue() }
    case 8..<12: append()
    case 12..<28: write()
    case 28..<38: answer()
    case 38..<45: endOne()
    case 45..<55: read()
    case 55..<57: hearOfEnd()
    case 57..<59: look()
    case 59: hear()
    case 60..<64: move()
    case 64..<68: endLease()
    case 68..<71: crash()
    case 71..<76: loseOrRegain()
    default: adopt()
    }
    for number in runners.keys.sorted() { takeStarts(number) }
    for number in runners.keys.sorted() {
      let runner = runners[number]!
      if !runner.isCurrent, runner.executing.isEmpty, runner.starting.isEmpty, !isAnswerDue(number) {
        runners[number] = nil
      }
    }
  }

  private func isAnswerDue(_ runner: Int) -> Bool {
    nodes.contains { $0.steps.contains { $0.runner == runner } || $0.answers.contains { $0.0.runner == runner } }
  }

  private mutating func enqueue() {
    guard let owner, let node = node(of: owner), nodes[node].hasLease, rows.count < 12 else { return }
    rows.append(Row(position: rows.count))
    appends.append(rows.count - 1)
  }

  /// The owner hears of its commit, and has the job wait; then its client is told. A node that crashed or lost the runner
  /// tells nobody.
  private mutating func append() {
    guard !appends.isEmpty else { return }
    let job = appends.removeFirst()
    guard let number = runners.keys.first(where: { runners[$0]!.isCurrent && runners[$0]!.session == owner }) else {
      return
    }
    runners[number]!.backlog.insert(ticket(job))
    rows[job].isAcknowledged = true
  }

  /// A node's transaction: some of its steps, in order.
  private mutating func write() {
    guard let node = pick(nodes.indices.filter { nodes[$0].isUp && !nodes[$0].steps.isEmpty }) else { return }
    write(node, Int.random(in: 1...nodes[node].steps.count, using: &random))
  }

  private mutating func writeAll(_ node: Int) { write(node, nodes[node].steps.count) }

  private mutating func write(_ node: Int, _ count: Int) {
    for _ in 0..<count {
      let step = nodes[node].steps.removeFirst()
      nodes[node].answers.append((step, commit(step, by: nodes[node].session)))
    }
  }

  private mutating func answer() {
    guard let node = pick(nodes.indices.filter { nodes[$0].isUp && !nodes[$0].answers.isEmpty }) else { return }
    let (step, refusal) = nodes[node].answers.removeFirst()
    guard var runner = runners[step.runner] else { return }
    let id = JobID(trusted: "\(step.job)")
    switch (step.kind, refusal) {
    case (.start, nil):
      runner.starting.remove(step.job)
      // A runner whose node lost its lease, or was told to stop its jobs, queues it again.
      runner.executing[step.job] = !nodes[node].hasLease || runner.session != nodes[node].session
    case (.start, .running?):
      runner.starting.remove(step.job)
      runner.backlog.occupy(id, of: name)
    case (.start, _):
      runner.starting.remove(step.job)
      runner.backlog.drop(id)
    default: runner.backlog.drop(id)
    }
    runners[step.runner] = runner
  }

  /// A process ends: what becomes of its job is submitted, then its slot is free.
  private mutating func endOne() {
    let all = runners.keys.sorted().flatMap { number in runners[number]!.executing.keys.sorted().map { (number, $0) } }
    guard let (number, job) = pick(all), let node = node(of: runners[number]!.session) else { return }
    let isRequeued = runners[number]!.executing.removeValue(forKey: job)!
    // A later runner of the node has it: it was recovered elsewhere, and came back.
    let session = runners[number]!.session
    guard !runners.contains(where: { $0.key > number && $0.value.session == session && $0.value.holds(job) }) else {
      runners[number]!.backlog.drop(JobID(trusted: "\(job)"))
      return
    }
    nodes[node].steps.append(Step(kind: isRequeued ? .requeue : .finish, job: job, runner: number))
    runners[number]!.backlog.release(JobID(trusted: "\(job)"))
  }

  private mutating func takeStarts(_ number: Int) {
    guard runners[number]!.isCurrent, let node = node(of: runners[number]!.session), nodes[node].hasLease else {
      return
    }
    while let start = runners[number]!.backlog.next() {
      let job = self.number(start.ticket.id)
      runners[number]!.starting.insert(job)
      nodes[node].steps.append(Step(kind: .start, job: job, runner: number))
    }
  }

  /// A runner that wants to be read begins to read, gets an answer, or applies it.
  private mutating func read() {
    guard let number = pick(runners.keys.sorted().filter { runners[$0]!.isCurrent }) else { return }
    var runner = runners[number]!
    guard let node = node(of: runner.session), nodes[node].hasLease else { return }
    if let answer = runner.answer, let reading = runner.reading {
      runner.backlog.apply(answer, of: [name], since: reading)
      (runner.answer, runner.reading) = (nil, nil)
    } else if runner.reading != nil {
      let running = rows.indices.filter { rows[$0].status == .running }
      let held = Set(
        runners.values.filter { $0.session == runner.session }.flatMap { $0.starting.union($0.executing.keys) }
      )
      .union(nodes[node].steps.map(\.job)).union(nodes[node].answers.map(\.0.job))
      let lost = running.filter {
        rows[$0].session == runner.session ? !held.contains($0) : !leases.contains(rows[$0].session!)
      }
      if !lost.isEmpty, owner == runner.session {
        for job in lost {
          rows[job].status = .queued
          rows[job].session = nil
          log.append("recover \(job) by \(runner.session)")
        }
      } else {
        runner.answer = Backlog.Snapshot(
          waiting: rows.indices.filter { rows[$0].status == .queued }.map(ticket).shuffled(using: &random),
          running: running.map { (JobID(trusted: "\($0)"), name) })
      }
    } else if runner.isToBeRead {
      runner.isToBeRead = false
      runner.reading = runner.backlog.beginReading()
    }
    runners[number] = runner
  }

  /// What the owner does now and then.
  private mutating func look() {
    for number in runners.keys.sorted() where runners[number]!.isCurrent && runners[number]!.session == owner {
      let runner = runners[number]!
      let head = rows.indices.filter { rows[$0].status == .queued }.min { rows[$0].position < rows[$1].position }
      let isLost = rows.contains { $0.status == .running && !leases.contains($0.session!) }
      let elsewhere = runner.backlog.elsewhere.values.flatMap { $0.map { self.number($0) } }
      if !runner.backlog.unloadedRunners.isEmpty || elsewhere.contains(where: { rows[$0].status != .running }) || isLost
        || head.map({ !runner.backlog.knows(JobID(trusted: "\($0)")) }) == true
      {
        runners[number]!.isToBeRead = true
      }
    }
    if owner == nil || !leases.contains(owner!) { adopt() }
    // A node that finds the runner to be its own, and has it not, takes it again.
    if let owner, let node = node(of: owner), nodes[node].hasLease,
      !runners.values.contains(where: { $0.isCurrent && $0.session == owner })
    {
      writeAll(node)
      host(owner)
    }
  }

  /// A node claims the runner, which waits for the steps that it asked for before: none of them is written under the new
  /// claim.
  private mutating func host(_ session: Int) {
    lastRunner += 1
    var backlog = Backlog()
    backlog.add(name, concurrency: concurrency, executors: nil, isOpen: true, isLoaded: false)
    runners[lastRunner] = Runner(backlog: backlog, session: session)
  }

  /// A node gives a runner up: what it holds goes on.
  private mutating func giveUp(_ session: Int) {
    for number in runners.keys where runners[number]!.isCurrent && runners[number]!.session == session {
      runners[number]!.isCurrent = false
      runners[number]!.backlog.setOpen(name, false)
      // Read or not, what it reads is of no interest any more.
      runners[number]!.reading = nil
      runners[number]!.answer = nil
    }
  }

  private mutating func claim(_ node: Int) {
    let session = nodes[node].session
    guard owner != session else { return }
    writeAll(node)
    owner = session
    // Another node took it and lost it again before this one heard of that.
    giveUp(session)
    log.append("owner is \(session)")
    host(session)
  }

  /// A node hears that it lost the runner; until then its steps are refused, and it goes on as if it had it.
  private mutating func hear() {
    guard let runner = pick(runners.values.filter { $0.isCurrent && $0.session != owner }.map(\.session).sorted())
    else {
      return
    }
    giveUp(runner)
  }

  /// An owner waits for the end of jobs that run elsewhere, and is told.
  private mutating func hearOfEnd() {
    for number in runners.keys.sorted() where runners[number]!.isCurrent {
      for id in runners[number]!.backlog.elsewhere[name] ?? [] where rows[self.number(id)].status == .completed {
        runners[number]!.backlog.vacate(id, of: name)
      }
    }
  }

  private mutating func adopt() {
    guard owner == nil || !leases.contains(owner!),
      let node = pick(
        nodes.indices.filter { nodes[$0].isUp && nodes[$0].hasLease && leases.contains(nodes[$0].session) })
    else { return }
    claim(node)
  }

  private mutating func move() {
    guard let owner, leases.contains(owner),
      let node = pick(nodes.indices.filter { nodes[$0].isUp && nodes[$0].hasLease && nodes[$0].session != owner })
    else { return }
    giveUp(owner)
    claim(node)
  }

  /// Somebody ends a lease, rightly or not, or it runs out.
  private mutating func endLease() {
    guard let node = pick(Array(nodes.indices)) else { return }
    leases.remove(nodes[node].session)
  }

  private mutating func crash() {
    guard let node = pick(nodes.indices.filter { nodes[$0].isUp }) else { return }
    let session = nodes[node].session
    for number in runners.keys where runners[number]!.session == session { runners[number] = nil }
    // What was sent may be done all the same; what follows a lost connection is not.
    nodes[node] = newLife()
    leases.remove(session)
    log.append("crash of \(session)")
  }

  /// A node renews its lease: if it is over, its jobs are killed and its runners given up, and it has a lease again; what
  /// nobody took is still its own.
  private mutating func loseOrRegain() {
    guard let node = pick(nodes.indices.filter { nodes[$0].isUp }) else { return }
    let session = nodes[node].session
    if nodes[node].hasLease {
      guard !leases.contains(session) else { return }
      nodes[node].hasLease = false
      giveUp(session)
      for number in runners.keys where runners[number]!.session == session {
        for job in runners[number]!.executing.keys { runners[number]!.executing[job] = true }
      }
    } else {
      leases.insert(session)
      nodes[node].hasLease = true
      log.append("\(session) has a lease again")
      if owner == session {
        writeAll(node)
        host(session)
      }
    }
  }

  /// Whether all jobs that a client knows of have ended.
  var isDone: Bool { rows.allSatisfy { $0.status == .completed } }

  /// Every node works again.
  mutating func heal() {
    for node in nodes.indices {
      if !leases.contains(nodes[node].session), nodes[node].hasLease {
        nodes[node].hasLease = false
        giveUp(nodes[node].session)
        for number in runners.keys where runners[number]!.session == nodes[node].session {
          for job in runners[number]!.executing.keys { runners[number]!.executing[job] = true }
        }
      }
      nodes[node].hasLease = true
      leases.insert(nodes[node].session)
    }
  }
}

@SimulationThread @Suite("The order of a queue in a shared store", .timeLimit(.minutes(10)))
struct QueueOrderTests {
  @Test("over thousands of histories no job starts beside too many others, or before one that was queued earlier")
  func histories() {
    let environment = ProcessInfo.processInfo.environment
    let count = environment["HERO_HISTORIES"].flatMap(Int.init) ?? 1000
    let first = TestSeed.value
    print("histories from seed \(first)")
    var jobs = 0
    var recoveries = 0
    for seed in first..<(first + UInt64(count)) {
      var model = QueueModel(seed: seed)
      for _ in 0..<400 where model.violations.isEmpty { model.advance(isQuiet: false) }
      model.heal()
      var steps = 0
      while !model.isDone, model.violations.isEmpty, steps < 20_000 {
        model.advance(isQuiet: true)
        steps += 1
      }
      jobs += model.rows.count
      recoveries += model.log.count { $0.hasPrefix("recover") || $0.hasPrefix("requeue") }
      if !model.violations.isEmpty || !model.isDone {
        let what = model.violations.isEmpty ? "a job never ends" : model.violations.joined(separator: "; ")
        Issue.record("HERO_SEED=\(seed): \(what)\n\(model.log.suffix(40).joined(separator: "\n"))")
        return
      }
    }
    print("\(count) histories, \(jobs) jobs, \(recoveries) queued again")
    #expect(jobs > count && recoveries > count / 2)
  }
}
