import JobModel
import TestKit
import Testing

@testable import StoreTransfer

/// Moves simulated clusters through crashes, lost and late calls, competing commands and transfers of jobs.
struct MoveHistoryTests {
  @Test func `no history loses a job or runs one twice`() {
    var seen: Set<String> = []
    for seed in TestSeed.values(80) {
      var history = MoveHistory(seed: seed)
      history.run()
      #expect(history.violations == [], "HERO_SEED=\(seed)")
      seen.formUnion(history.seen)
    }
    #expect(seen == ["aborted", "given up", "interrupted copy", "stale offer", "adopted offer", "lapsed pause"])
  }
}

private struct MoveHistory {
  enum Status { case queued, running, finished }
  enum Phase { case sqlite, down, copying, postgres }
  enum Message {
    case pause
    case bind(Int)
    case release(Int?)
  }

  struct Node {
    let name: NodeName
    var phase = Phase.sqlite
    var pause = MovePause(patience: .seconds(30))
    // On disk.
    var note: Int?
    var hasSwitched = false
    var jobs: [Int: Status] = [:]
    var staged: [(transfer: TransferID, job: Int, giver: Int)] = []
    var moved: [TransferID] = []
  }

  private var random: SplitMix
  private var nodes: [Node]
  private var now = Duration.zero
  private var network: [(node: Int, message: Message)] = []
  /// For each attempt whose coordinator is alive, the nodes that it knows to be bound.
  private var rounds: [Int: Set<Int>] = [:]
  private var ledgers: [MoveLedger] = []
  private var database: [Int: Status] = [:]
  /// How often each acknowledged job has ended, by running or by a client's deletion.
  private var ends: [Int] = []
  /// Queued copies of jobs that have ended on another node, as a partition leaves them.
  private var twins: Set<Int> = []
  private var givenUp: Set<Int> = []
  private(set) var violations: [String] = []
  private(set) var seen: Set<String> = []

  init(seed: UInt64) {
    random = SplitMix(seed: seed, stream: "move")
    nodes = (0..<Int.random(in: 1...4, using: &random)).map { Node(name: NodeName(trusted: "n\($0)")) }
    guard nodes.count > 1 else { return }
    for job in 0..<2 {
      (nodes[job].jobs[job], nodes[1 - job].jobs[job]) = (.finished, .queued)
      twins.insert(job)
      ends.append(1)
    }
  }

  private var committed: Int? { ledgers.firstIndex { $0.decision == .committed } }
  private mutating func chance(_ percent: Int) -> Bool { Int.random(in: 0..<100, using: &random) < percent }
  private mutating func anyNode() -> Int { Int.random(in: nodes.indices, using: &random) }

  mutating func run() {
    for _ in 0..<Int.random(in: 20...400, using: &random) { step(hasFaults: true) }
    // Faults rarely let a history get this far, so they pause until the commit.
    for _ in 0..<5000 where committed == nil { step(hasFaults: false) }
    for _ in 0..<Int.random(in: 0...200, using: &random) { step(hasFaults: true) }
    for _ in 0..<5000 where !nodes.allSatisfy({ $0.phase == .postgres }) { step(hasFaults: false) }
    if !nodes.allSatisfy({ $0.phase == .postgres }) { return violations.append("the move does not end") }
    for (job, status) in database where status != .finished { ends[job] += 1 }
    for (job, count) in ends.enumerated() where count != 1 && !givenUp.contains(job) {
      violations.append("job \(job) has ended \(count) times")
    }
  }

  private mutating func step(hasFaults: Bool) {
    now += .milliseconds(Int.random(in: 0...(hasFaults ? 2000 : 100), using: &random))
    let index = anyNode()
    switch Int.random(in: 0..<100, using: &random) {
    case 0..<3 where hasFaults: (nodes[index].phase, nodes[index].pause) = (.down, MovePause(patience: .seconds(30)))
    case 3..<4 where hasFaults: rounds = [:]
    case 4..<9 where hasFaults && nodes[index].phase == .down: giveUp(index)
    case 9..<25 where hasFaults: serveClient(at: index)
    case 25..<35: command()
    case 35..<70: deliver(isLossy: hasFaults)
    default: work(at: index, hasFaults: hasFaults)
    }
  }

  // MARK: Clients and coordinators

  private mutating func serveClient(at index: Int) {
    guard nodes[index].phase == .sqlite else { return }
    let receiver = anyNode()
    guard let job = waiting(at: index), chance(60) else {
      nodes[index].jobs[ends.count] = .queued
      return ends.append(0)
    }
    let transfer = TransferID(trusted: "\(random.next())")
    let isOffered = receiver != index && nodes[receiver].phase == .sqlite
    if isOffered { nodes[receiver].staged.append((transfer, job, index)) }
    // The giver commits the transfer, or keeps the job, which a client then deletes.
    nodes[index].jobs[job] = nil
    if isOffered, chance(50) { nodes[index].moved.append(transfer) } else { ends[job] += 1 }
  }

  private func waiting(at index: Int) -> Int? {
    nodes[index].jobs.filter { $0.value == .queued && !twins.contains($0.key) }.keys.min()
  }

  private mutating func command() {
    guard committed == nil, network.count < 3 * nodes.count else { return }
    for index in nodes.indices { network.append((index, .pause)) }
    guard rounds.count < 2, chance(50) else { return }
    rounds[ledgers.count] = []
    for index in nodes.indices { network.append((index, .bind(ledgers.count))) }
    ledgers.append(MoveLedger(members: nodes.map { .init(node: $0.name, jobs: 0) }, at: Timestamp(milliseconds: 0)))
  }

  private mutating func deliver(isLossy: Bool) {
    guard !network.isEmpty else { return }
    let (index, message) = network.remove(at: chance(80) ? 0 : Int.random(in: network.indices, using: &random))
    let arrives = nodes[index].phase == .sqlite && !(isLossy && chance(5))
    switch message {
    case .pause: if arrives { nodes[index].pause.renew(at: now) }
    case .release(let attempt): if arrives { release(attempt, at: index) }
    case .bind(let attempt):
      let isBound = arrives && bind(attempt, at: index)
      guard rounds[attempt] != nil else { return }
      if isBound, !(isLossy && chance(5)) {
        rounds[attempt]?.insert(index)
        guard rounds[attempt]?.count == nodes.count else { return }
        ledgers[attempt].commit()
      }
      rounds[attempt] = nil
      if ledgers[attempt].decision != .committed { network += nodes.indices.map { ($0, .release(attempt)) } }
    }
  }

  private mutating func bind(_ attempt: Int, at index: Int) -> Bool {
    guard nodes[index].pause.bind(to: attempt, at: now) else { return false }
    if ledgers[attempt].decision == .open, !nodes[index].jobs.values.contains(.running) {
      nodes[index].note = attempt
      return true
    }
    release(attempt, at: index)
    return false
  }

  private mutating func release(_ attempt: Int?, at index: Int) {
    if nodes[index].note == attempt { nodes[index].note = nil }
    nodes[index].pause.release(attempt)
  }

  private mutating func giveUp(_ index: Int) {
    guard let committed else { return }
    ledgers[committed].giveUp(nodes[index].name)
    guard ledgers[committed][nodes[index].name]?.stage == .givenUp else { return }
    seen.insert("given up")
    // Its word on its own jobs and on those that it has offered or been offered is lost.
    givenUp.formUnion(nodes[index].jobs.keys)
    givenUp.formUnion(nodes[index].staged.map(\.job) + nodes.flatMap(\.staged).filter { $0.giver == index }.map(\.job))
  }

  // MARK: Nodes

  private mutating func work(at index: Int, hasFaults: Bool) {
    switch nodes[index].phase {
    case .down:
      for (job, status) in nodes[index].jobs where status == .running { nodes[index].jobs[job] = .queued }
      nodes[index].phase = nodes[index].note != nil ? .copying : nodes[index].hasSwitched ? .postgres : .sqlite
    case .sqlite: if chance(50) { execute(at: index) } else { watch(at: index) }
    case .copying: complete(at: index, isInterrupted: hasFaults && chance(30))
    case .postgres:
      for (job, status) in database where status != .finished {
        database[job] = .finished
        ends[job] += 1
      }
    }
  }

  private mutating func execute(at index: Int) {
    if let job = nodes[index].jobs.first(where: { $0.value == .running })?.key {
      nodes[index].jobs[job] = .finished
      ends[job] += 1
    } else if !nodes[index].pause.holdsJobs, let job = waiting(at: index) {
      if committed != nil { violations.append("job \(job) starts from SQLite after the commit") }
      nodes[index].jobs[job] = .running
    } else if let offer = nodes[index].staged.first, nodes[offer.giver].phase == .sqlite, chance(30) {
      nodes[index].staged.removeFirst()
      if nodes[offer.giver].moved.contains(offer.transfer) { nodes[index].jobs[offer.job] = .queued }
      nodes[offer.giver].moved.removeAll { $0 == offer.transfer }
    }
  }

  private mutating func watch(at index: Int) {
    let wasHeld = nodes[index].pause.holdsJobs
    nodes[index].pause.expire(at: now)
    if wasHeld, !nodes[index].pause.holdsJobs { seen.insert("lapsed pause") }
    guard let attempt = nodes[index].note else { return }
    if nodes[index].pause.isOverdue(at: now) { ledgers[attempt].abort() }
    switch ledgers[attempt].decision {
    case .open: break
    case .aborted: release(attempt, at: index)
    case .committed:
      if nodes[index].jobs.values.contains(.running) { violations.append("the restart interrupts a job") }
      nodes[index].phase = .copying
    }
  }

  private mutating func complete(at index: Int, isInterrupted: Bool) {
    let node = nodes[index]
    guard let attempt = node.note else { return }
    switch ledgers[attempt].step(of: node.name) {
    case .decide: ledgers[attempt].abort()
    case .resume:
      seen.insert("aborted")
      (nodes[index].note, nodes[index].phase) = (nil, .down)
    case .wait: break
    case .copyFinishedJobs:
      guard copy(node.jobs.filter { $0.value == .finished }, isInterrupted) else { return }
      ledgers[attempt].copiedFinishedJobs(of: node.name, moved: node.moved)
    case .copyUnfinishedJobs:
      var jobs = node.jobs.filter { $0.value != .finished }
      let givers = ledgers[attempt].givers
      for offer in node.staged {
        let isStale = givers.nodes.contains(nodes[offer.giver].name) && !givers.moved.contains(offer.transfer)
        seen.insert(isStale ? "stale offer" : "adopted offer")
        if !isStale { jobs[offer.job] = .queued }
      }
      if copy(jobs, isInterrupted) { ledgers[attempt].copiedUnfinishedJobs(of: node.name) }
    case .switchStores:
      nodes[index].hasSwitched = true
      if !isInterrupted { (nodes[index].note, nodes[index].phase) = (nil, .postgres) }
    }
  }

  /// Of two copies of a job, the first keeps the id.
  private mutating func copy(_ jobs: [Int: Status], _ isInterrupted: Bool) -> Bool {
    if nodes.contains(where: { $0.phase == .postgres }) { violations.append("a node serves during the copy") }
    for job in jobs.keys.sorted().prefix(isInterrupted ? jobs.count / 2 : jobs.count) where database[job] == nil {
      database[job] = jobs[job]
    }
    if isInterrupted { seen.insert("interrupted copy") }
    return !isInterrupted
  }
}
