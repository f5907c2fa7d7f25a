import JobFixtures
import Testing

@testable import Execution
@testable import JobModel

struct JobSettingsTests {
  @Test func `a job overrides inherited variables, but not those that identify it`() throws {
    var settings = JobSettings(node: NodeName(trusted: "n"), instance: "i")
    settings.baseEnvironment = ["A": "base", "B": "base"]
    let executor = try ProcessExecutor(
      ExecutorConfiguration(name: .shell, command: ["/bin/sh"], environment: ["B": "executor", "C": "executor"]),
      searchPath: "/bin")
    let job = sampleJob(environment: ["C": "job", "HERO_NODE": "forged", Orphans.instanceVariable: "forged"])
    let variables = settings.environment(of: job, executor, runner: job.runner)
    let names: [VariableName] = ["A", "B", "C", "HERO_NODE", Orphans.instanceVariable]
    #expect(names.map { variables[$0] } == ["base", "executor", "job", "n", "i"])
  }
}
