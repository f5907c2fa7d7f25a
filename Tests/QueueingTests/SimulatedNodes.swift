import TestKit
import Testing

@testable import Execution
@testable import JobModel
@testable import Queueing

/// Queues that share nodes with 4 CPUs and 2 GPUs each, in simulated time. A node takes a free start before the next review.
struct SimulatedNodes {
  struct Queue {
    let runner: RunnerName
    var backlog: Backlog
    var reservations = Reservations()
    var runners: Reservations.Runners { [runner: SizeLimits(resources: .init(), maxResources: .init())] }
  }

  private struct Run {
    let id: JobID
    let queue: Int
    let node: Int
    let slot: Slot
    let end: Duration
  }

  private static let capacity = ResourceAmounts(["cpus": 4000, "gpus": 2])
  private let origin = ContinuousClock.now
  private var random: SplitMix
  private var allocators: [Allocator]
  private let nodes: [WorkNode]
  private var runs: [Run] = []
  private var jobs: [JobID: (seconds: ClosedRange<Int>, again: Backlog.Ticket?)] = [:]
  private var lastPosition: Int64 = 0
  private(set) var queues: [Queue] = []
  private(set) var time = Duration.zero
  private(set) var starts: [JobID: Duration] = [:]

  init(count: Int = 3, slots: Int? = nil, seed: Int = 0) {
    random = SplitMix(state: UInt64(seed))
    allocators = Array(repeating: Allocator(limit: slots, capacity: NodeResources(Self.capacity)), count: count)
    nodes = (0..<count).map { index in
      var labels = NodeLabels(["n\(index)"])
      labels.resources = Self.capacity
      return WorkNode(.peer(NodeName(trusted: "n\(index)")), executors: [.echo], labels: labels)
    }
  }

  private var now: ContinuousClock.Instant { origin + time }

  /// The indices of the nodes that a queue reserves.
  func reserved(by queue: Int = 0) -> [Int] {
    nodes.indices.filter { queues[queue].reservations.reserves(nodes[$0].site) }
  }

  mutating func addQueue(concurrency: Int = 100, rate: StartRate? = nil, perCaller: Int? = nil) {
    var queue = Queue(runner: RunnerName(trusted: "r\(queues.count)"), backlog: Backlog(perCaller: perCaller))
    queue.backlog.add(queue.runner, concurrency: concurrency, executors: nil, isOpen: true, isLoaded: true)
    queue.backlog.adjust(
      queue.runner, concurrency: concurrency, executors: nil, isPaused: false, workers: .cluster, rate: rate)
    queue.backlog.setStarved([queue.runner])
    queues.append(queue)
  }

  mutating func setOpen(_ isOpen: Bool) { queues[0].backlog.setOpen(queues[0].runner, isOpen) }

  /// Holds resources of a node for good, as a very long job of another queue does.
  mutating func occupy(_ size: [String: Int], on node: Int) {
    _ = allocators[node].take(SlotClaim(RunnerName(trusted: "long"), size: ResourceAmounts(size)))
  }

  /// - Parameter isEndless: whether another such job is submitted whenever one starts.
  @discardableResult
  mutating func submit(
    _ size: [String: Int], to queue: Int = 0, priority: Int = 0, on node: Int? = nil, limit: ConcurrencyLimit? = nil,
    seconds: ClosedRange<Int> = 3...7, isEndless: Bool = false
  ) -> JobID {
    var options = JobOptions()
    (options.resources, options.priority, options.limit) = (ResourceAmounts(size), priority, limit)
    if let node { options.required = [NodeTerm("n\(node)")!] }
    return submit(Rare(JobTiming(options, notBefore: nil)), to: queue, seconds: seconds, isEndless: isEndless)
  }

  @discardableResult
  private mutating func submit(_ timing: Rare<JobTiming>, to queue: Int, seconds: ClosedRange<Int>, isEndless: Bool)
    -> JobID
  {
    lastPosition += 1
    let ticket = Backlog.Ticket(
      id: JobID(trusted: "j\(lastPosition)"), runner: queues[queue].runner, executor: .echo, position: lastPosition,
      timing: timing, caller: "caller")
    jobs[ticket.id] = (seconds, isEndless ? ticket : nil)
    queues[queue].backlog.insert(ticket)
    return ticket.id
  }

  /// Lets time pass, at most until all of some jobs have started.
  mutating func run(seconds: Int, until awaited: [JobID] = []) {
    for _ in 0..<seconds * 4 {
      if !awaited.isEmpty, awaited.allSatisfy({ starts[$0] != nil }) { return }
      time += NodeSlots.reviewInterval
      startJobs()
      while let index = runs.firstIndex(where: { $0.end <= time }) {
        let run = runs.remove(at: index)
        allocators[run.node].release(run.slot)
        queues[run.queue].backlog.drop(run.id)
        startJobs()
      }
      let rooms = zip(nodes, allocators).map { ReservableNode($0, room: $1.room) }
      for index in queues.indices {
        var (queue, now) = (queues[index], now)
        _ = queue.reservations.review(&queue.backlog, of: queue.runners, delay: .seconds(10), at: now) { _ in rooms }
        queues[index] = queue
      }
    }
  }

  /// The nodes that no queue reserves are the quickest.
  private mutating func startJobs() {
    let taken = Set(queues.indices.flatMap { reserved(by: $0) })
    let order = nodes.indices.shuffled(using: &random)
    for node in order.filter({ !taken.contains($0) }) + order.filter(taken.contains) {
      for queue in queues.indices.shuffled(using: &random) { while start(from: queue, on: node) {} }
    }
  }

  private mutating func start(from index: Int, on node: Int) -> Bool {
    let (runner, runners, reservations, now) = (
      queues[index].runner, queues[index].runners, queues[index].reservations, now
    )
    let offered = reservations.candidates(for: runner, of: runners, in: &queues[index].backlog, at: now)
      .narrowed(to: nodes[node])
    let claim = SlotClaim(runner, clusterOwner: NodeName(trusted: "owner"))
    allocators[node].reserve(offered.offer, for: claim)
    let sizes = offered.offer.sizes.filter { allocators[node].hasRoom(for: claim.resized($0)) }
    if sizes.isEmpty { return false }
    queues[index].backlog.add(
      Backlog.Fetcher(
        number: 1, runner: runner, executors: nil, capacity: 1, features: JobFeatures(rawValue: .max),
        site: nodes[node].site, room: offered.room(for: sizes)))
    defer { queues[index].backlog.removeFetcher(1) }
    guard let ticket = queues[index].backlog.next(at: now)?.ticket, let job = jobs.removeValue(forKey: ticket.id) else {
      return false
    }
    queues[index].reservations.noteStart(by: runner)
    let slot = allocators[node].take(claim.resized(ticket.shape?.resources ?? ResourceAmounts()))
    let milliseconds = Int.random(in: job.seconds.lowerBound * 1000...job.seconds.upperBound * 1000, using: &random)
    runs.append(Run(id: ticket.id, queue: index, node: node, slot: slot, end: time + .milliseconds(milliseconds)))
    starts[ticket.id] = time
    let load = runs.filter { $0.node == node }.map { $0.slot.claim.size ?? ResourceAmounts(["cpus": 1000]) }
    let isWithinCapacity = load.reduce(ResourceAmounts()) { $0.adding($1) }.fits(in: Self.capacity)
    #expect(isWithinCapacity && load.count <= allocators[node].limit ?? .max)
    if let again = job.again { submit(again.timing, to: index, seconds: job.seconds, isEndless: true) }
    return true
  }

  /// The number of running jobs of a queue.
  func running(of queue: Int = 0) -> Int { runs.count { $0.queue == queue } }
}
