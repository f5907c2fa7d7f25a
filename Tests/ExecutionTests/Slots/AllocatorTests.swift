import JobModel
import TestKit
import Testing

@testable import Execution

@Suite struct AllocatorTests {
  private let node = NodeResources(
    ResourceAmounts(["cpus": 8000, "memory": 16, "gpus": 2]), items: ["gpus": ["a", "b"]])
  private let start = ContinuousClock.now

  private func claim(_ name: String, _ size: [String: Int], copy: UInt64? = nil) -> SlotClaim {
    SlotClaim(RunnerName(trusted: name), clusterOwner: NodeName(trusted: "n"), size: ResourceAmounts(size), copy: copy)
  }

  @Test(arguments: 0..<12)
  func `endless demand overbooks nothing and starves nobody`(seed: Int) {
    var random = SplitMix(state: UInt64(seed))
    let limits: [Int?] = [nil, 3, 20]
    var allocator = Allocator(limit: limits[seed % 3], capacity: node)
    var claims = [claim("plain", [:]), claim("small", ["cpus": 500]), claim("whole", ["cpus": 8000])]
    for number in 0..<3 {
      let cpus = Int.random(in: 0...6, using: &random) * 1000
      let (memory, gpus) = (Int.random(in: 1...16, using: &random), Int.random(in: 0...2, using: &random))
      claims.append(claim("r\(number)", ["cpus": cpus, "memory": memory, "gpus": gpus]))
    }
    for waiter in [claim("impossible", ["cpus": 9000])] + claims { allocator.wait(waiter, at: start) }
    var running: [(slot: Slot, end: Int)] = []
    var lastStart: [SlotClaim: Int] = [:]
    for second in 0..<150 {
      let now = start + Duration.seconds(second)
      allocator.advance(to: now)
      repeat {
        if let index = running.firstIndex(where: { $0.end <= second }) {
          allocator.release(running.remove(at: index).slot)
        }
        while let next = allocator.next {
          allocator.withdraw(next)
          running.append((allocator.take(next), second + Int.random(in: 1...4, using: &random)))
          lastStart[next] = second
          allocator.wait(next, at: now)
        }
        let shares = running.compactMap { $0.slot.resources }
        let sum = shares.reduce(ResourceAmounts()) { $0.adding($1.amounts) }
        let gpus = Set(shares.flatMap { $0.items["gpus"] ?? [] })
        let isWithinLimits = sum.fits(in: node.amounts) && running.count <= (allocator.limit ?? Int.max)
        #expect(isWithinLimits)
        #expect(sum == allocator.declared)
        #expect(gpus.count == sum["gpus"])
      } while running.contains(where: { $0.end <= second })
      let starved = claims.filter { second - (lastStart[$0] ?? 0) > 60 }
      #expect(starved.isEmpty)
      #expect(!running.isEmpty)
    }
  }

  @Test(arguments: 0..<12)
  func `orders for several sizes overbook nothing, and a reserved size starts`(seed: Int) {
    var random = SplitMix(state: UInt64(seed))
    let slots = NodeSlots(limit: nil, capacity: node)
    let (runner, whole) = (claim("r", [:]), node.amounts)
    let small: [[String: Int]] = [[:], ["cpus": 500], ["gpus": 1], ["cpus": 3000, "memory": 6]]
    var offer = SizeOffer([whole] + small.map { ResourceAmounts($0) })
    var (running, wholeStarts) = ([Slot](), 0)
    for step in 0..<200 {
      if step % 40 == 10 { offer.reserved = whole }
      slots.reserve(offer, for: runner)
      while case let sizes = slots.sizesWithRoom(in: offer, for: runner, orWake: {}, while: { _ in true }),
        let size = offer.reserved == nil ? sizes.randomElement(using: &random) : sizes.first
      {
        running += slots.shrink([slots.take(runner.covering(sizes))], to: [size])
        if size == offer.reserved { (offer.reserved, wholeStarts) = (nil, wholeStarts + 1) }
      }
      let shares = running.compactMap { $0.resources }
      let sum = shares.reduce(ResourceAmounts()) { $0.adding($1.amounts) }
      let gpus = Set(shares.flatMap { $0.items["gpus"] ?? [] })
      #expect(sum.fits(in: whole) && sum == slots.allocator.declared && gpus.count == sum["gpus"])
      slots.release(running.removeFirst())
    }
    #expect(wholeStarts == 5)
  }

  @Test func `only the sizes that come first pass what an owner has reserved`() {
    var allocator = Allocator(limit: nil, capacity: node)
    let (runner, sizes) = (claim("r", [:]), [2000, 8000, 1000].map { ResourceAmounts(["cpus": $0]) })
    func room() -> [Bool] {
      (sizes.map(runner.resized) + [claim("other", ["cpus": 2000])]).map { allocator.hasRoom(for: $0) }
    }
    _ = allocator.take(runner)
    allocator.wait(runner.resized(sizes[1]), at: nil)
    allocator.advance(to: start + .seconds(60))
    #expect(room() == [true, false, true, true])
    allocator.reserve(SizeOffer(sizes, reserved: sizes[1]), for: runner)
    allocator.advance(to: start + .seconds(61))
    #expect(room() == [true, false, false, false])
    allocator.reserve(SizeOffer(sizes), for: runner)
    #expect(room() == [true, false, true, true])
  }

  @Test func `counted GPUs are those that the node may see`() {
    var counted = node
    counted.countsGPUs = true
    let cases: [String: [String]] = ["4,5,6": ["4", "5"], "GPU-a, 7": ["GPU-a", "7"], "3,3,-1,2": ["3"], "": []]
    for (visible, expected) in cases {
      let limited = counted.limited(toVisibleGPUs: visible)
      #expect(limited.items["gpus"] == expected && limited.amounts["gpus"] == expected.count)
      #expect(node.limited(toVisibleGPUs: visible) == node)
    }
  }

  @Test func `a reservation begins after ten seconds, and ends with the wait`() {
    var allocator = Allocator(limit: nil, capacity: node)
    let (large, small) = (claim("large", ["cpus": 8000]), claim("small", [:]))
    _ = allocator.take(small)
    allocator.wait(large, at: start)
    allocator.advance(to: start + .seconds(9))
    #expect(allocator.hasRoom(for: small))
    allocator.advance(to: start + .seconds(10))
    #expect(!allocator.hasRoom(for: small))
    #expect(!allocator.mayKeep(small))
    allocator.withdraw(large)
    #expect(allocator.hasRoom(for: small))
  }

  @Test func `a wait for GPUs reserves no CPUs until the GPUs are free`() {
    var allocator = Allocator(limit: nil, capacity: node)
    let (single, small) = (claim("single", ["gpus": 1]), claim("small", ["cpus": 1000]))
    let held = allocator.take(single)
    allocator.wait(claim("train", ["cpus": 8000, "gpus": 2]), at: start)
    allocator.advance(to: start + .seconds(10))
    #expect(allocator.hasRoom(for: small))
    #expect(!allocator.hasRoom(for: single))
    _ = allocator.take(small)
    allocator.release(held)
    #expect(!allocator.hasRoom(for: small))
  }

  @Test func `a shortfall names the holders of what is lacking, and a reservation of another runner`() {
    var allocator = Allocator(limit: nil, capacity: node)
    func hold(_ name: String, _ size: [String: Int], copy: UInt64? = nil) -> Slot {
      let slot = allocator.take(claim(name, size, copy: copy))
      return allocator.assign(slot, to: name)
    }
    func explain(_ size: [String: Int]) -> String {
      let found = allocator.shortfall(of: claim("r", size))
      return "\(found.amounts.stored): \(found.holderList() ?? "nobody")"
    }
    let slots = [hold("db", ["memory": 8], copy: 1), hold("train", ["gpus": 2]), hold("a", [:]), hold("b", [:])]
    #expect(explain(["cpus": 5000]) == ": nobody")
    #expect(explain(["memory": 9]) == "memory=1: service db")
    #expect(explain(["gpus": 1, "cpus": 8000]) == "gpus=1: job train")
    #expect(explain(["cpus": 6000, "memory": 9]) == "cpus=1000,memory=1: service db, job train, job a and 1 more")
    allocator.release(allocator.assign(slots[2], to: "next"))
    #expect(explain(["cpus": 8000]) == "cpus=2000: job train, job b")
    let whole = allocator.shortfall(of: claim("r", ["cpus": 8000]))
    #expect(whole.holderList { $0.rawValue == "b" } == "job b and 1 more")
    #expect(whole.holderList { _ in false } == "2 other jobs or services")

    let large = claim("large", ["cpus": 8000])
    allocator.reserve(SizeOffer([large.size!], reserved: large.size), for: claim("large", [:]))
    #expect(allocator.shortfall(of: claim("r", [:])) == Shortfall(reservation: large))
  }

  @Test func `room is expected only from young jobs whose runner has just finished a short one`() {
    var allocator = Allocator(limit: nil, capacity: node)
    func hold(_ runner: String, cpus: Int, at second: Int) -> Slot {
      let slot = allocator.take(claim(runner, cpus == 0 ? [:] : ["cpus": cpus]))
      return allocator.assign(slot, to: "job", at: start + .seconds(second))
    }
    func expected(at second: Int) -> Int {
      allocator.withoutShortJobs(at: start + .seconds(second)).spareForServices.milliCPUs
    }
    _ = hold("long", cpus: 4000, at: 0)
    let (sized, plain) = (hold("sized", cpus: 3000, at: 0), hold("plain", cpus: 0, at: 0))
    #expect(expected(at: 1) == 0)
    allocator.release(sized, at: start + .seconds(5))
    let second = hold("sized", cpus: 3000, at: 5)
    _ = allocator.assign(plain, to: "next", at: start + .seconds(10))
    #expect([11, 66, 71].map(expected) == [4000, 1000, 0])
    #expect(allocator.spareForServices.milliCPUs == 0)
    allocator.release(second, at: start + .seconds(100))
    _ = hold("sized", cpus: 3000, at: 100)
    #expect(expected(at: 101) == 0)
  }

  @Test func `a job that cannot fit beside a service reserves nothing`() {
    var allocator = Allocator(limit: nil, capacity: node)
    _ = allocator.take(claim("web", ["cpus": 1000], copy: 1))
    allocator.wait(claim("large", ["cpus": 8000]), at: start)
    allocator.advance(to: start + .seconds(10))
    let rest = claim("rest", ["cpus": 7000])
    #expect(allocator.hasRoom(for: rest))
  }
}
