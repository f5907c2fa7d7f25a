import Testing

@testable import JobModel
@testable import Supervisor

struct RunnerRegistryTests {
  @Test func `jobs in a dependency cycle or behind one are blocked, and a chain is not`() {
    var after: [JobID: [JobID]] = [:]
    for (job, dependency) in ["a": "b", "b": "a", "c": "b", "d": "e", "e": "f"] {
      after[JobID(trusted: job)] = [JobID(trusted: dependency)]
    }
    let blocked = RunnerRegistry.blockedByCycle(after).map(\.rawValue).sorted()
    #expect(blocked == ["a", "b", "c"])
  }
}
