import Testing

@testable import JobModel
@testable import Queueing

@Suite struct ReservationsTests {
  private let small = ["cpus": 1000]
  private let whole = ["cpus": 4000]

  /// What stands between a job that needs a whole node and its start, besides endless small jobs.
  enum Obstacle: CaseIterable {
    case nothing, concurrency, lowConcurrency, rate, keyConcurrency, keyRate, callerLimit, nodeSlots
    case gpuJobAhead, gpuJobAheadOnOnlyNode, pinnedJobAhead, longJob, longJobAndConcurrency, otherQueue
  }

  @Test(arguments: Obstacle.allCases, 0..<3)
  func `a large job starts within a minute, whatever the backlog`(obstacle: Obstacle, seed: Int) {
    var world = SimulatedNodes(
      count: obstacle == .gpuJobAheadOnOnlyNode ? 1 : 3, slots: obstacle == .nodeSlots ? 2 : nil, seed: seed)
    let concurrency = [.concurrency: 10, .lowConcurrency: 7, .longJobAndConcurrency: 9][obstacle] ?? 100
    let rate = StartRate(starts: 2, seconds: 1)
    let keys: [Obstacle: ConcurrencyLimit] = [
      .keyConcurrency: .init(key: "k", concurrency: 7), .keyRate: .init(key: "k", concurrency: 100, rate: rate),
    ]
    world.addQueue(
      concurrency: concurrency, rate: obstacle == .rate ? rate : nil, perCaller: obstacle == .callerLimit ? 7 : nil)
    world.addQueue()
    switch obstacle {
    case .gpuJobAhead, .gpuJobAheadOnOnlyNode:
      for node in 0..<(obstacle == .gpuJobAhead ? 3 : 1) { world.occupy(["gpus": 1], on: node) }
      world.submit(["gpus": 2], priority: 200)
    case .pinnedJobAhead:
      world.occupy(small, on: 0)
      world.submit(whole, priority: 200, on: 0)
    case .longJob, .longJobAndConcurrency: world.occupy(small, on: seed)
    default: break
    }
    for _ in 0..<[20, 500][seed % 2] {
      world.submit(seed < 2 ? small : [:], limit: keys[obstacle], isEndless: true)
    }
    // Jobs of a second queue keep every node busy.
    if seed > 0 { for _ in 0..<5 { world.submit(small, to: 1, isEndless: true) } }
    world.run(seconds: 10)
    var large = [world.submit(whole, priority: 100, limit: keys[obstacle])]
    if obstacle == .otherQueue { large.append(world.submit(whole, to: 1, priority: 100)) }
    world.run(seconds: 60, until: large)
    #expect(large.allSatisfy { world.starts[$0] != nil })
    #expect(world.running() <= concurrency)

    let count = world.starts.count
    world.run(seconds: 30)
    #expect(world.starts.count > count + 4, "small jobs continue")
  }

  @Test(arguments: [false, true], 0..<4)
  func `a large job starts although its limit allows a start only every minute`(isKeyed: Bool, seed: Int) {
    var world = SimulatedNodes(seed: seed)
    let limit = isKeyed ? ConcurrencyLimit(key: "k", concurrency: 1) : nil
    world.addQueue(concurrency: isKeyed ? 100 : 1)
    world.addQueue()
    for _ in 0..<20 {
      world.submit(small, limit: limit, seconds: 60...60, isEndless: true)
      world.submit(small, to: 1, seconds: 15...25, isEndless: true)
    }
    world.run(seconds: 30)
    let large = world.submit(whole, priority: 100, limit: limit)
    world.run(seconds: 400, until: [large])
    #expect(world.starts[large] != nil)
  }

  @Test func `a reservation without progress rotates through the nodes with doubling patience`() {
    var world = SimulatedNodes()
    world.addQueue()
    for (node, cpus) in [2000, 1000, 3000].enumerated() { world.occupy(["cpus": cpus], on: node) }
    world.submit(["cpus": 5000])
    world.submit(whole)
    var changes: [[Int]] = []
    for second in 1...200 {
      world.run(seconds: 1)
      if let node = world.reserved().first, node != changes.last?[1] { changes.append([second, node]) }
    }
    #expect(changes == [[11, 1], [21, 0], [41, 2], [81, 1], [161, 0]])
  }

  @Test func `a pause or ten blocked seconds release the node, and a limit does not reset the lead`() {
    var world = SimulatedNodes(count: 1)
    world.addQueue(concurrency: 1)
    world.occupy(small, on: 0)
    world.submit(whole)
    world.run(seconds: 11)
    #expect(world.reserved() == [0])
    world.submit(small, priority: 1, seconds: 30...30)
    world.run(seconds: 9)
    #expect(world.reserved() == [0])
    world.run(seconds: 2)
    #expect(world.reserved() == [])
    world.run(seconds: 20)
    #expect(world.reserved() == [0])
    world.setOpen(false)
    world.run(seconds: 1)
    #expect(world.reserved() == [])
  }

  @Test func `a reservation outlasts an urgent job, but not a stream of them`() {
    var world = SimulatedNodes(count: 1)
    world.addQueue()
    world.occupy(small, on: 0)
    world.submit(whole)
    world.run(seconds: 11)
    for _ in 0..<5 { world.submit(small, priority: 9, isEndless: true) }
    world.run(seconds: 9)
    #expect(world.reserved() == [0])
    world.run(seconds: 2)
    #expect(world.reserved() == [])
  }

  @Test(arguments: [["cpus": 4000], ["gpus": 2]])
  func `a job that never gets room does not halt a serial queue`(size: [String: Int]) {
    var world = SimulatedNodes()
    world.addQueue(concurrency: 1)
    for node in 0..<3 { world.occupy(["cpus": 1000, "gpus": 1], on: node) }
    world.submit(size)
    world.submit(small, seconds: 20...20, isEndless: true)
    world.run(seconds: 1000)
    #expect(world.starts.count >= (size["gpus"] == nil ? 15 : 49))
  }

  @Test func `a job that waits for GPUs keeps them while a later job reserves the same node`() {
    var world = SimulatedNodes(count: 1)
    world.addQueue()
    world.occupy(small, on: 0)
    world.submit(["gpus": 1, "cpus": 100], priority: 2, seconds: 30...30)
    world.run(seconds: 1)
    let both = world.submit(["gpus": 2], priority: 1)
    world.submit(whole)
    world.run(seconds: 15)
    let single = world.submit(["gpus": 1], priority: 1, seconds: 100...100)
    world.run(seconds: 20, until: [both])
    #expect(world.starts[both] != nil && world.starts[single] == nil)
  }

  @Test func `jobs that a kept start and a key hold back do not readmit each other forever`() {
    var ready = ReadyJobs(aging: 0, perCaller: 2)
    let tickets = [1, 1, nil, 5].enumerated().map { position, concurrency in
      var ticket = sampleTicket(Int64(position)) { $0.limit = concurrency.map { .init(key: "k", concurrency: $0) } }
      ticket.caller = "caller"
      if concurrency == nil { ticket.timing = sampleTicket(0) { $0.resources = ResourceAmounts(whole) }.timing }
      return ticket
    }
    ready.countRunning(tickets[0], at: .now)
    _ = ready.keepLastStarts(for: [tickets[2]], at: .now)
    ready.merge(Array(tickets[1...]))
    let heads = ready.allHeads(at: .now)
    #expect(heads.map(\.position) == [2])
  }

  @Test func `only a job that keeps others from free resources counts as starving`() {
    var world = SimulatedNodes(count: 1)
    world.addQueue()
    func starving() -> JobID? { world.queues[0].reservations.starvingJob(after: .seconds(30))?.id }
    world.occupy(["cpus": 3000], on: 0)
    let first = world.submit(["cpus": 3000])
    world.submit(["cpus": 2000])
    world.run(seconds: 40)
    #expect(starving() == nil)
    world.submit(small)
    world.run(seconds: 1)
    #expect(starving() == first)
  }
}
