import TestKit
import Testing

@testable import JobModel
@testable import Queueing

struct QueueSlotsTests {
  @Test func `the totals are those of the runners after any change`() {
    for seed in UInt64(1)...100 {
      var (slots, random) = (QueueSlots(), SplitMix(seed: seed, stream: "slots"))
      for _ in 0..<50 {
        let runner = RunnerName(trusted: "r\(Int.random(in: 0..<3, using: &random))")
        let (number, flag) = (Int.random(in: 0..<3, using: &random), Bool.random(using: &random))
        switch Int.random(in: 0..<9, using: &random) {
        case 0: slots[runner] = nil
        case 1, 2: slots[runner] = RunnerSlots(concurrency: number, isOpen: true, isLoaded: flag)
        case 3: slots[runner]?.executing = number
        case 4: slots[runner]?.isPaused = flag
        case 5: slots[runner]?.isLoaded = true
        case 6: slots[runner]?.rate = flag ? StartRate(starts: 1, seconds: 1) : nil
        case 7: slots[runner]?.workers = RunnerWorkers.allCases[number]
        default: slots[runner]?.elsewhere.insert(JobID(trusted: "j\(number)"), in: nil)
        }
        let names = { (isIncluded: (RunnerSlots) -> Bool) in Set(slots.all.filter { isIncluded($1) }.keys) }
        #expect(
          slots.availableLocally == names { $0.takesJobs && $0.free > 0 && $0.workers != .remote }, "seed \(seed)")
        #expect(slots.availableRemotely == names { $0.isAvailable && $0.workers != .local }, "seed \(seed)")
        #expect(slots.rated == names { $0.rate != nil }, "seed \(seed)")
        #expect(slots.unloaded == names { !$0.isLoaded }, "seed \(seed)")
        let unused = slots.all.values.filter(\.takesJobs).reduce(0) { $0 + $1.concurrency - $1.executing }
        #expect(slots.free == unused - slots.all.values.reduce(0) { $0 + $1.elsewhere.slots }, "seed \(seed)")
      }
    }
  }
}
