import EventLoop
import JobFixtures
import TestKit
import Testing

@testable import Hosting
@testable import JobModel
@testable import Jobs
@testable import Registry
@testable import Runners

private let node = NodeName(trusted: "n")

private func event(at position: Int64, job: Int, runner: Int = 0, caller: Int = 0, _ kind: JobEvent.Kind = .queued)
  -> LoggedEvent
{
  LoggedEvent(
    position: position, job: JobID(trusted: "j\(job)"), runner: RunnerName(trusted: "r\(runner)"),
    callerID: "c\(caller)", event: JobEvent(kind, at: .now, node: node))
}

private func randomEvent(at position: Int64, _ random: inout SplitMix) -> LoggedEvent {
  event(
    at: position, job: .random(in: 0..<3, using: &random), runner: .random(in: 0..<3, using: &random),
    caller: .random(in: 0..<3, using: &random), Bool.random(using: &random) ? .queued : .started)
}

/// Returns a filter in which each field is set or not, and which job 0 of runner 0 and caller 0 matches when it is queued.
private func randomFilter(_ random: inout SplitMix) -> EventFilter {
  var filter = EventFilter()
  if Bool.random(using: &random) { filter.job = JobID(trusted: "j0") }
  if Bool.random(using: &random) { filter.callerID = "c0" }
  if Bool.random(using: &random) { filter.kinds = [.queued] }
  if Bool.random(using: &random) {
    filter.runners = Set([0, Int.random(in: 0..<3, using: &random)].map { RunnerName(trusted: "r\($0)") })
  }
  return filter
}

/// A long poll that outlasts the suite's time limit, so that a lost wake-up fails the test.
private func poll(_ filter: EventFilter, after position: Int64) -> LogRequest {
  LogRequest(node: node, place: .after(position), filter: filter, limit: 3, waitMilliseconds: 600_000)
}

private func filter(job: Int) -> EventFilter {
  var filter = EventFilter()
  filter.job = JobID(trusted: "j\(job)")
  return filter
}

extension Task {
  /// The task's value. Cancels the task if the test is cancelled, as by its time limit.
  fileprivate var valueOrCancel: Success {
    get async throws {
      try await withTaskCancellationHandler(operation: { try await result.get() }, onCancel: { cancel() })
    }
  }
}

struct EventFilterIndexTests {
  @Test func `finds exactly the filters that match`() {
    for seed in UInt64(1)...100 {
      var random = SplitMix(seed: seed, stream: "filters")
      var (index, filters) = (EventFilterIndex(), [UInt64: EventFilter]())
      for number in UInt64(1)...30 {
        filters[number] = randomFilter(&random)
        index.add(filters[number]!, as: number)
        let gone = UInt64.random(in: 1...60, using: &random)
        filters[gone] = nil
        index.remove(gone)
        let event = randomEvent(at: 1, &random)
        #expect(index.matching(event).sorted() == filters.filter { $1.matches(event) }.keys.sorted(), "seed \(seed)")
      }
    }
  }
}

@Suite(.timeLimit(.minutes(5))) struct EventLogTailTests {
  private func withLog(_ body: @escaping @Sendable (LocalJobs, ScriptedLog) async throws -> Void) async throws {
    try await withRegistry { registry, store in
      try await body(registry.localJobs, await store.useLog())
      await registry.context.tasks.cancelAndWait()
    }
  }

  @Test func `a commit costs one read, however many polls wait for other jobs`() async throws {
    try await withLog { jobs, log async throws in
      let polls = (1...100).map { job in
        Task(executorPreference: log.loop) { try await jobs.log(poll(filter(job: job), after: 0)) }
      }
      await log.waitUntilIdle()
      let before = await log.reads
      for position in Int64(1)...10 {
        await log.append(event(at: position, job: 0))
        await log.waitUntilIdle()
      }
      #expect(await log.reads - before == 10)
      await log.append(event(at: 11, job: 1))
      #expect(try await polls[0].valueOrCancel.events.map(\.position) == [11])
      // It did not scan the ten events of other jobs again.
      #expect(await log.lastPlace == .after(10))
      for poll in polls { poll.cancel() }
      for poll in polls.dropFirst() { #expect(try await poll.value.events.isEmpty) }
    }
  }

  @Test func `a waiting poll reports its progress before retention can overtake it`() async throws {
    try await withLog { jobs, log async throws in
      let page = Task(executorPreference: log.loop) { try await jobs.log(poll(filter(job: 1), after: 0)) }
      await log.waitUntilIdle()
      for position in Int64(1)...900 { await log.append(event(at: position, job: 0)) }
      #expect(try await page.valueOrCancel.last >= 500)
    }
  }

  @Test func `a poll for the output of a waiting job notices its end on the node that its runner moved to`()
    async throws
  {
    try await withLog { jobs, log async throws in
      let (job, store) = (sampleJob(), jobs.core.store)
      await jobs.local.add(RunnerSettings(name: job.runner, queue: QueueName(trusted: "q")), isStopped: true, epoch: 1)
      _ = try await store.create(JobRecord(job: job, status: .queued, createdAt: .now), output: nil)
      var request = OutputRequest(stdout: 0, stderr: 0, limit: 100)
      request.waitMilliseconds = 600_000
      let part = Task(executorPreference: log.loop) { [request] in try await jobs.output(job.id, of: .all, request) }
      await log.waitUntilIdle()
      _ = await jobs.local.detach(job.runner, for: NodeName(trusted: "m"), epoch: 2)
      await log.waitUntilIdle()
      // This node's log gets no event.
      _ = try await store.transition(job.id, .finish(.failed, .error("elsewhere"), nil, at: .now))
      #expect(try await part.valueOrCancel.isFinal)
    }
  }

  @Test func `each poll gets all its events once and in order, however reads, commits and failures interleave`()
    async throws
  {
    try await withLog { jobs, log async throws in
      for seed in UInt64(1)...1000 {
        var random = SplitMix(seed: seed, stream: "log")
        let start = await log.disturb(seed: seed)
        // The last event matches every filter.
        let events = (1..<12).map { randomEvent(at: start + $0, &random) } + [event(at: start + 12, job: 0)]
        let readers = (0..<Int.random(in: 1...3, using: &random)).map { _ in
          let filter = randomFilter(&random)
          return Task(executorPreference: log.loop) {
            var (position, found) = (start, [Int64]())
            while found.last != start + 12, !Task.isCancelled {
              await log.yieldRandomly()
              guard let page = try? await jobs.log(poll(filter, after: position)) else { continue }
              found += page.events.map(\.position)
              position = page.last
            }
            #expect(found == events.filter(filter.matches).map(\.position), "seed \(seed)")
          }
        }
        for event in events {
          await log.yieldRandomly()
          await log.append(event)
        }
        for reader in readers { try await reader.valueOrCancel }
        try Task.checkCancellation()
      }
    }
  }
}
