import EventLoop
import Supervisor
import Synchronization
import TestKit
import Testing

@testable import JobModel
@testable import Queueing

@Suite(.timeLimit(.minutes(5))) struct JobDependenciesTests {
  private func ticket(_ id: String, after: [String], _ policy: DependencyPolicy = .fail) -> Backlog.Ticket {
    var timing = JobTiming(nil, notBefore: .now)!
    (timing.after, timing.onFailure) = (after.map { JobID(trusted: $0) }, policy)
    return Backlog.Ticket(
      id: JobID(trusted: id), runner: RunnerName(trusted: "of-\(id)"), executor: .echo, position: 1,
      timing: Rare(timing))
  }

  @Test(arguments: [DependencyPolicy.fail, .run])
  func `the policy decides what a failed dependency means`(policy: DependencyPolicy) async throws {
    try await withLoop { loop in
      let dependencies = JobDependencies(loop: loop)
      await dependencies.use { id, _ in id.rawValue == "bad" ? .failed : .completed }
      let outcome = Promise<JobDependencies.Outcome>(on: loop)
      await dependencies.add(ticket("a", after: ["good", "bad"], policy), group: ObjectIdentifier(loop)) {
        if $0 != .partlyMet($0.job) { outcome.resolve($0) }
      }
      let id = JobID(trusted: "a")
      #expect(await outcome.value() == (policy == .run ? .met(id) : .failed(id, dependency: JobID(trusted: "bad"))))
    }
  }

  @Test func `a new dependent of a failed job does not wait out the pause of one that awaits a retry`() async throws {
    try await withLoop { loop in
      let (dependencies, group) = (JobDependencies(loop: loop), ObjectIdentifier(loop))
      let lookups = Mutex<[String]>([])
      await dependencies.use { id, _ in
        lookups.withLock { $0.append(id.rawValue) }
        return .failed
      }
      await dependencies.add(ticket("a", after: ["bad"], .wait), group: group) { _ in }
      await eventually { lookups.withLock { $0.count >= 4 } }
      let met = Promise<Bool>(on: loop)
      await dependencies.add(ticket("b", after: ["bad", "later"], .run), group: group) {
        if $0 == .met($0.job) { met.resolve(true) }
      }
      _ = await met.value()
      let last = lookups.withLock { $0.last }
      #expect(last == "later")
      await dependencies.forget(group: group)
    }
  }

  @Test func `a runner that names an id behind thousands of others does not delay another that needs it`() async throws
  {
    try await withLoop { loop in
      let dependencies = JobDependencies(loop: loop)
      let lookups = Mutex(0)
      await dependencies.use { _, _ in
        lookups.withLock { $0 += 1 }
        return .completed
      }
      let (group, before) = (ObjectIdentifier(loop), Promise<Int>(on: loop))
      await dependencies.add(ticket("a", after: (0..<4000).map(String.init) + ["x"]), group: group) { _ in }
      await dependencies.add(ticket("b", after: ["x"]), group: group) { _ in before.resolve(lookups.withLock { $0 }) }
      #expect(await before.value() < 3900)
      await dependencies.forget(group: group)
    }
  }

  @Test func `a parked job does not overtake the watched ones whose lookup is slower`() async throws {
    try await withContext { context, store in
      let (loop, dependencies, runner) = (context.loop, context.dependencies, RunnerName(trusted: "r"))
      let lookups = Mutex(0)
      let first = Promise<JobID>(on: loop)
      await dependencies.use { _, _ in
        let number = lookups.withLock { exchange(&$0, with: $0 + 1) }
        if number == 0 { try? await loop.sleep(for: .milliseconds(300)) }
        return .completed
      }
      // It watches two jobs.
      let live = LiveBacklog(Backlog(window: 1), of: QueueName(trusted: "q"), loop: loop, logger: context.logger)
      let outcomes = OutcomeWriter(live, store: store, dependencies: dependencies, ends: context.local.ends)
      let examiner = ParkedJobExaminer(
        live, store: store, dependencies: dependencies, outcomes: outcomes, logger: context.logger)
      let tickets = (0..<3).map { number in
        Backlog.Ticket(
          id: JobID(trusted: "j\(number)"), runner: runner, executor: .echo, position: Int64(number),
          timing: Rare(JobTiming(JobOptions(), notBefore: nil, unmet: [JobID(trusted: "setup")])))
      }
      await Task(executorPreference: loop) {
        live.changed = { if let id = live.backlog.waiting.first { first.resolve(id) } }
        live.backlog.add(runner, concurrency: 1, executors: nil, isOpen: true, isLoaded: true)
        for ticket in tickets.prefix(2) { live.backlog.insert(ticket) }
        for ticket in live.backlog.waiting.takeDependent() { await outcomes.watch(ticket) }
        while lookups.withLock({ $0 }) == 0 { try? await loop.sleep(for: .milliseconds(1)) }
        live.backlog.insert(tickets[2])
        await examiner.examineParkedJobsIfNeeded()
        #expect(await first.value() == tickets[0].id)
        (live.isClosed, live.changed) = (true, {})
        await examiner.close()
        await outcomes.close()
      }.value
    }
  }

  @Test func `slow answers do not let lookups pile up`() async throws {
    try await withLoop { loop in
      let (dependencies, group) = (JobDependencies(loop: loop), ObjectIdentifier(loop))
      let answer = Promise<Bool>(on: loop)
      let asked = Mutex(0)
      await dependencies.use { id, _ in
        guard id.rawValue.hasPrefix("slow") else { return .completed }
        asked.withLock { $0 += 1 }
        _ = await answer.value()
        return .completed
      }
      let (slowMet, quickMet) = (Promise<Bool>(on: loop), Promise<Bool>(on: loop))
      await dependencies.add(ticket("a", after: (0..<700).map { "slow\($0)" }), group: group) {
        if case .met = $0 { slowMet.resolve(true) }
      }
      // The lookups of another runner take more rounds than the slow ones would.
      await dependencies.add(ticket("b", after: (0..<1500).map { "quick\($0)" }), group: group) {
        if case .met = $0 { quickMet.resolve(true) }
      }
      _ = await quickMet.value()
      #expect(await eventually { asked.withLock { $0 } >= LookupPacer.maximumUnanswered })
      #expect(asked.withLock { $0 } == LookupPacer.maximumUnanswered)
      answer.resolve(true)
      #expect(await slowMet.value())
    }
  }

  @Test func `only so many ends are awaited at a time, and the other dependencies take their places`() async throws {
    try await withLoop { loop in
      let (dependencies, group) = (JobDependencies(loop: loop), ObjectIdentifier(loop))
      let ids = (0..<JobDependencies.maximumWaits + 200).map { "j\($0)" }
      let end = Promise<Bool>(on: loop)
      let waits = Mutex(0)
      let seen = Mutex(Set<JobID>())
      await dependencies.use { id, isWait in
        seen.withLock { _ = $0.insert(id) }
        // Only a wait finds a job ended.
        guard isWait else { return .running }
        waits.withLock { $0 += 1 }
        _ = await end.value()
        return .completed
      }
      let met = Promise<Bool>(on: loop)
      await dependencies.add(ticket("a", after: ids), group: group) { if case .met = $0 { met.resolve(true) } }
      #expect(await eventually { seen.withLock { $0.count } == ids.count })
      #expect(await eventually { waits.withLock { $0 } >= JobDependencies.maximumWaits })
      #expect(waits.withLock { $0 } == JobDependencies.maximumWaits)
      end.resolve(true)
      #expect(await met.value())
      #expect(waits.withLock { $0 } == ids.count)
    }
  }
}
