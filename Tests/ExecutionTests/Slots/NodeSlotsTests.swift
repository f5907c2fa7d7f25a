import JobModel
import TestKit
import Testing

@testable import Execution

@Suite struct NodeSlotsTests {
  @Test(arguments: 0..<50)
  func `slots are never overbooked or idle, and go to the runner with the fewest`(seed: Int) {
    var random = SplitMix(state: UInt64(seed))
    let slots = NodeSlots(limit: seed % 7)
    let claims = (0..<4).map { NodeSlots.Claim(RunnerName(trusted: "r\($0)")) }
    var (waiting, running) = ([0, 0, 0, 0], [0, 0, 0, 0])
    // Like a queue, this asks for a slot on behalf of two runners before it knows whether they have a job.
    func pump(_ queue: Int) {
      while let next = [queue, queue + 2].filter({ slots.mayTake(claims[$0], orWake: { pump(queue) }) })
        .first(where: { waiting[$0] > 0 })
      {
        let isFair = (0..<4).allSatisfy { waiting[$0] == 0 || running[$0] >= running[next] }
        #expect(isFair)
        slots.take(claims[next])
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
        slots.release(claims[runner], count: count)
      }
      let expected = min(slots.total, (waiting + running).reduce(0, +))
      #expect(slots.used == expected)
    }
  }

  @Test func `without a limit, only cluster work is capped`() {
    let (slots, name) = (NodeSlots(limit: nil, processors: 1), RunnerName(trusted: "r"))
    let (local, cluster) = (NodeSlots.Claim(name), NodeSlots.Claim(name, clusterOwner: NodeName(trusted: "n")))
    slots.take(local)
    #expect(slots.hasRoom(for: cluster))
    slots.take(cluster)
    #expect(slots.hasRoom(for: local) && !slots.hasRoom(for: cluster))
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
