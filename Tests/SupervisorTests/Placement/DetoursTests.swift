import Testing

@testable import Gossip
@testable import JobModel
@testable import Placement
@testable import Queueing
@testable import Runners

struct DetoursTests {
  private let work = WorkKind(runner: RunnerName(trusted: "r"), executor: .shell)
  private let sites: [WorkSite] = [.owner, .peer(NodeName(trusted: "n2")), .worker(WorkerName(trusted: "w"))]

  @Test func `a scheduled step that keeps failing counts against a node only once`() {
    var patterns = FailurePatterns()
    let outcomes = [("a", false), ("b", true), ("a", false), ("a", true), ("a", false)]
    let repeats = outcomes.enumerated().map { hour, outcome in
      let job = JobID(trusted: "s@2027-01-01T0\(hour):00:00Z.\(outcome.0)")
      return patterns.isRepeatedFailure(of: job, isSuccess: outcome.1, now: .now)
    }
    #expect(repeats == [false, false, true, false, false])
  }

  @Test(arguments: UInt64(0)..<40)
  func `every job ends, in order, and fails only if no site can start it`(seed: UInt64) {
    var random = SeededGenerator(seed: seed)
    let sick = sites.filter { _ in Bool.random(using: &random) }
    let wrong = (Int64(0)..<12).filter { _ in Int.random(in: 0..<4, using: &random) == 0 }
    var (detours, ready, now) = (Detours(), ReadyJobs(aging: 0, perCaller: nil), ContinuousClock.now)
    for position in Int64(0)..<12 {
      ready.insert(
        Backlog.Ticket(id: JobID(trusted: "j\(position)"), runner: work.runner, executor: .shell, position: position))
    }
    var (ended, failed): ([Int64], [Int64]) = ([], [])
    for _ in 0..<2000 where !ready.isEmpty {
      if Int.random(in: 0..<5, using: &random) == 0 {
        now += .seconds(1)
        detours.review(now: now, eligible: { _ in Set(sites) }, isBroken: { _ in false })
        ready.bars = detours.bars
        ready.sortByBars()
      }
      let taker = Backlog.Taker(site: sites.randomElement(using: &random)!, mayPass: false)
      let next = ready.takeFirst(upTo: .none, in: BacklogWindow(size: .max), for: taker, at: now) { _ in true }
      guard let ticket = next else { continue }
      if sick.contains(taker.site) || wrong.contains(ticket.position) {
        let returns = detours.noteFailedStart(
          of: ticket.id, at: Detours.Place(site: taker.site, work: work),
          sick.contains(taker.site) ? .machine : .unknown,
          cause: "", eligible: Set(sites), now: now)
        ready.bars = detours.bars
        if returns {
          ready.insert(ticket)
          continue
        }
        failed.append(ticket.position)
      }
      detours.forget(ticket.id)
      ended.append(ticket.position)
    }
    let paused = Set(detours.pauses.keys.map(\.site))
    #expect(ended == Array(Int64(0)..<12))
    #expect(failed == (sick.count == sites.count ? ended : wrong))
    #expect(paused.isSubset(of: sick))
  }

  @Test func `a bar ends when the other site leaves, and that of a retry also after a short wait`() {
    let (first, second, now) = (JobID(trusted: "a"), JobID(trusted: "b"), ContinuousClock.now)
    let place = Detours.Place(site: .owner, work: work)
    var detours = Detours()
    _ = detours.noteFailedStart(of: first, at: place, .unknown, cause: "", eligible: Set(sites), now: now)
    detours.noteRetry(of: second, after: place, due: now, eligible: Set(sites), now: now)
    #expect(detours.bars.jobs.count == 2)
    detours.review(now: now + .seconds(3), eligible: { _ in Set(sites) }, isBroken: { _ in false })
    #expect(Array(detours.bars.jobs.keys) == [first])
    detours.review(now: now + .seconds(4), eligible: { _ in [.owner] }, isBroken: { _ in false })
    #expect(detours.bars == StartBars())
  }
}
