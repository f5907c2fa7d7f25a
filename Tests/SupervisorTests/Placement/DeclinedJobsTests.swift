import Testing

@testable import Gossip
@testable import JobModel
@testable import Placement
@testable import Queueing
@testable import Runners

struct DeclinedJobsTests {
  @Test(arguments: UInt64(0)..<20)
  func `a declined job waits for a busy worker, and fails only after its patience`(seed: UInt64) {
    var random = SeededGenerator(seed: seed)
    let work = WorkKind(runner: RunnerName(trusted: "r"), executor: .shell)
    let id = JobID(trusted: "j")
    let sites: [WorkSite] = ["a", "b", "busy"].map { WorkSite.worker(WorkerName(trusted: $0)) }
    let busyUntil = Int.random(in: 0..<1000, using: &random)
    var jobs = DeclinedJobs()
    var now = ContinuousClock.now
    var avoided: Set<WorkSite> = []
    var (second, offers) = (0, 0)
    while second < 2000 {
      second += 1
      now += .seconds(1)
      let reopened = jobs.review(now: now, eligible: { _ in Set(sites) }, isKnown: { _ in true })
      if !reopened.isEmpty { avoided = [] }
      let site = sites[Int.random(in: 0..<(second < busyUntil ? 2 : 3), using: &random)]
      if avoided.contains(site) { continue }
      offers += 1
      avoided = jobs.decline(
        id, at: Detours.Place(site: site, work: work), patience: .seconds(60), cause: "", eligible: Set(sites), now: now
      )
      if avoided.isEmpty { break }
    }
    let waited = second - busyUntil
    #expect(waited >= 60)
    #expect(waited < 150)
    #expect(offers <= 15)
    #expect(jobs.isEmpty)
  }
}
