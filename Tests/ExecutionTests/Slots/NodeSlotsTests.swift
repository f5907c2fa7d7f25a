import JobModel
import TestKit
import Testing

@testable import Execution

@Suite struct NodeSlotsTests {
  private static let oneCPU = NodeResources(ResourceAmounts(["cpus": 1000]))

  @Test(arguments: 0..<50)
  func `slots are never overbooked or idle, and go to the runner with the fewest`(seed: Int) {
    var random = SplitMix(state: UInt64(seed))
    let slots = NodeSlots(limit: seed % 7, capacity: Self.oneCPU)
    let claims = (0..<4).map { SlotClaim(RunnerName(trusted: "r\($0)")) }
    var (waiting, running) = ([0, 0, 0, 0], [0, 0, 0, 0])
    // Like a queue, this asks for a slot on behalf of two runners before it knows whether they have a job.
    func pump(_ queue: Int) {
      while let next = [queue, queue + 2].filter({ slots.mayTake(claims[$0], orWake: { pump(queue) }, while: { true }) }
      )
      .first(where: { waiting[$0] > 0 }) {
        let isFair = (0..<4).allSatisfy { waiting[$0] == 0 || running[$0] >= running[next] }
        #expect(isFair)
        _ = slots.take(claims[next])
        waiting[next] -= 1
        running[next] += 1
      }
    }
    for _ in 0..<300 {
      let runner = Int.random(in: 0..<4, using: &random)
      if Int.random(in: 0..<5, using: &random) == 0 {
        waiting[runner] += Int.random(in: 1...3, using: &random)
        pump(runner % 2)
      } else {
        let count = Int.random(in: 0...running[runner], using: &random)
        running[runner] -= count
        slots.release(all: repeatElement(Slot(claim: claims[runner], resources: nil), count: count))
      }
      let expected = min(slots.total, (waiting + running).reduce(0, +))
      #expect(slots.allocator.used == expected)
    }
  }

  @Test func `without a limit, only cluster work is capped`() {
    let (slots, name) = (NodeSlots(limit: nil, capacity: Self.oneCPU), RunnerName(trusted: "r"))
    let (local, cluster) = (SlotClaim(name), SlotClaim(name, clusterOwner: NodeName(trusted: "n")))
    _ = slots.take(local)
    #expect(slots.allocator.hasRoom(for: cluster))
    _ = slots.take(cluster)
    #expect(slots.allocator.hasRoom(for: local) && !slots.allocator.hasRoom(for: cluster))
  }

  @Test(arguments: [
    ["/proc/self/cgroup": "0::/a/b", "/sys/fs/cgroup/a/memory.max": "4096", "/sys/fs/cgroup/a/b/memory.max": "max"],
    ["/proc/self/cgroup": "4:memory:/docker/a", "/sys/fs/cgroup/memory/memory.limit_in_bytes": "4096"],
  ])
  func `a cgroup lowers the memory`(files: [String: String]) {
    let bytes = NodeResources.usableMemory(reading: { files[$0].map { [$0] } ?? [] })
    #expect(bytes == 4096)
  }

  @Test(arguments: [
    ["/proc/self/status": "Cpus_allowed:\t00,00000004"],
    [
      "/proc/self/cgroup": "0::/a/b", "/sys/fs/cgroup/a/cpu.max": "50000 100000",
      "/sys/fs/cgroup/a/b/cpu.max": "max 100000",
    ],
  ])
  func `an affinity mask or a quota lowers the number of CPUs`(files: [String: String]) {
    #expect(UsableProcessors.count(reading: { files[$0].map { [$0] } ?? [] }) == 1)
  }
}
