import JobModel
import JobStoreConformance
import TestKit
import Testing

@testable import SQLiteJobStore

@Suite("What waits in an SQLite store", .timeLimit(.minutes(5)))
struct BacklogTests {
  private func runner(_ name: String) -> RunnerName { RunnerName(trusted: name) }

  @Test func `an export has both of two jobs with the same position, also if a page ends between them`() async throws {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      var twin = JobRecord.queued(.sample("twin"))
      twin.position = try await store.make(.sample("local"), .queued).position
      _ = try await store.admit(
        IncomingJob(transfer: TransferID(trusted: "t"), record: twin, giver: NodeName(trusted: "n")))
      var found: [String] = []
      var position: ExportPosition? = .start
      while let from = position {
        let page = try await store.wholeJobs(from: from, limit: 1, maximumBytes: .max)
        found += page.jobs.map(\.record.job.id.rawValue)
        position = page.next
      }
      #expect(found == ["local", "twin"])
    }
  }

  @Test func `a backlog is read page by page for each priority, each job once`()
    async throws
  {
    try await StoreFixture.with { fixture in
      let store = try await fixture.open()
      var options = JobOptions()
      options.priority = 3
      for number in 0..<60 {
        let job = Job.sample(
          "\(number)", caller: "who \(number)", runner: number.isMultiple(of: 2) ? "a" : "b",
          options: number % 10 == 8 ? options : nil)
        _ = try await store.create(.queued(job))
      }
      for number in [2, 4] { _ = try await store.transition(JobID(trusted: "\(number)"), .start(at: .at(1))) }
      // One from another node has the position at which a page would end.
      let twin = try await store.record(JobID(trusted: "10")).position
      var record = JobRecord.queued(.sample("twin", runner: "a"))
      record.position = twin
      _ = try await store.admit(
        IncomingJob(transfer: TransferID(trusted: "t"), record: record, giver: NodeName(trusted: "n")))

      let a = runner("a")
      var page = try await store.backlog([a: .first(now: .at(0))], limit: 6)[a]!
      var found = page.jobs.map(\.id.rawValue)
      #expect(found.sorted() == ["0", "10", "18", "28", "6", "8", "twin"])
      #expect(page.ends.keys.sorted() == [0, 3] && page.ends[0] == twin && page.delayedFrom == nil)
      #expect(page.jobs.contains { $0.callerID == "who 8" && $0.timing.value?.priority == 3 })
      while !page.ends.isEmpty {
        let next = BacklogQuery.next(after: page.ends, delayedFrom: nil)
        page = try await store.backlog([a: next, runner("nobody"): .first(now: .at(0))], limit: 6)[a]!
        found += page.jobs.map(\.id.rawValue)
      }
      let expected = (0..<60).filter { $0.isMultiple(of: 2) && ![2, 4].contains($0) }.map(String.init) + ["twin"]
      #expect(found.count == expected.count && Set(found) == Set(expected))

      #expect(try await store.countWaiting() == [a: 29, runner("b"): 30])
      #expect(try await store.countWaiting(of: [a, runner("b")], before: .max, priority: 0, atMost: 100) == 59)
      #expect(try await store.countWaiting(of: [a, runner("b")], before: .max, priority: 0, atMost: 40) == 40)
      // The six urgent jobs are ahead of jobs 0 and 6.
      #expect(try await store.countWaiting(of: [a], before: twin!, priority: 0, atMost: 100) == 8)
      #expect(try await store.countWaiting(of: [a], before: twin!, priority: 3, atMost: 100) == 1)
      #expect(try await store.waiting(of: a, limit: 3).map(\.rawValue) == ["0", "6", "8"])

      func nextToMove(except ids: [Int]) async throws -> [String] {
        let skipped = Set(ids.map { JobID(trusted: "\($0)") })
        return try await store.nextToMove(of: a, limit: 2, except: skipped).map(\.rawValue)
      }
      #expect(try await nextToMove(except: []) == ["8", "18"])
      #expect(try await nextToMove(except: [8, 18, 28, 38, 48]) == ["58"])
      #expect(try await nextToMove(except: [8, 18, 28, 38, 48, 58]) == ["0", "6"])
    }
  }

  @Test func `how many jobs wait is right whatever happens beside the first count, and after`() async throws {
    var sum = 0
    for seed in UInt64(1)...20 {
      try await StoreFixture.with { fixture in
        for round in 0..<2 {
          let store = try await fixture.open()
          await withTaskGroup { group in
            for stream in 0..<8 {
              group.addTask {
                var random = SplitMix(seed: seed, stream: "\(round).\(stream)")
                for number in 0..<40 {
                  if number % 8 == stream { _ = try? await store.countWaiting() }
                  await step(of: store, &random)
                }
              }
            }
          }
          for name in ["a", "b"].map(runner) {
            let truth = try await store.waiting(of: name, limit: .max).count
            #expect(try await store.countWaiting()[name] ?? 0 == truth, "seed \(seed), round \(round)")
            sum += truth
          }
          await fixture.close(store)
        }
      }
    }
    #expect(sum > 0)
  }

  /// Something happens to one of a few jobs, or is refused.
  private func step(of store: SQLiteJobStore, _ random: inout SplitMix) async {
    let number = Int.random(in: 0..<24, using: &random)
    let job = Job.sample("\(number)", runner: number.isMultiple(of: 2) ? "a" : "b")
    let transitions: [JobTransition] = [
      .enqueue(at: .at(1)), .start(at: .at(1)), .requeue(at: .at(1)), .putBack(at: .at(1)), .retry(at: .at(1)),
      .retryAfterBackoff("it failed", notBefore: .at(2), at: .at(1)),
      .completed(), .endDelay(at: .at(1)),
    ]
    switch Int.random(in: 0..<14, using: &random) {
    case 0, 1: _ = try? await store.create(.queued(job))
    case 2: _ = try? await store.create(.created(job))
    case 3: _ = try? await store.delete(job.id)
    case 4: _ = try? await store.dropCreated(job.id)
    case 5:
      let transfer = TransferID(trusted: "\(random.next())")
      if Bool.random(using: &random) {
        let moved = MovedJob(transfer: transfer, job: job.id, runner: job.runner, receiver: NodeName(trusted: "n"))
        _ = try? await store.move(moved, from: .queued, attempt: 0)
      } else {
        var record = JobRecord.queued(job)
        record.position = Int64(number)
        _ = try? await store.admit(IncomingJob(transfer: transfer, record: record, giver: NodeName(trusted: "n")))
      }
    default: _ = try? await store.transition(job.id, transitions.randomElement(using: &random)!)
    }
  }
}
