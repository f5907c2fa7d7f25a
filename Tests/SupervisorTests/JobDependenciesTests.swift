import EventLoop
import Synchronization
import TestKit
import Testing

@testable import Supervisor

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
      await dependencies.use { $0.rawValue == "bad" ? .error("") : .success("") }
      let outcome = Promise<JobDependencies.Outcome>(on: loop)
      await dependencies.add(ticket("a", after: ["good", "bad"], policy), group: ObjectIdentifier(loop)) {
        outcome.resolve($0)
      }
      let id = JobID(trusted: "a")
      #expect(await outcome.value() == (policy == .run ? .met(id) : .failed(id, dependency: JobID(trusted: "bad"))))
    }
  }

  @Test func `a runner that names an id behind thousands of others does not delay another that needs it`() async throws
  {
    try await withLoop { loop in
      let dependencies = JobDependencies(loop: loop)
      let lookups = Mutex(0)
      await dependencies.use { _ in
        lookups.withLock { $0 += 1 }
        return .success("")
      }
      let (group, before) = (ObjectIdentifier(loop), Promise<Int>(on: loop))
      await dependencies.add(ticket("a", after: (0..<4000).map(String.init) + ["x"]), group: group) { _ in }
      await dependencies.add(ticket("b", after: ["x"]), group: group) { _ in before.resolve(lookups.withLock { $0 }) }
      #expect(await before.value() < 3900)
      await dependencies.forget(group: group)
    }
  }
}
