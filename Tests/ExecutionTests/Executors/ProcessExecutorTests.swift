import JobFixtures
import Testing

@testable import Execution
@testable import JobModel

struct ProcessExecutorTests {
  @Test func `a payload replaces its placeholder, and a variable with NUL is rejected`() throws {
    let configuration = ExecutorConfiguration(name: .shell, command: ["run", "--text={payload}"], payload: .argument)
    let executor = try ProcessExecutor(configuration, searchPath: "/bin")
    #expect(executor.command(for: sampleJob(), payloadFile: nil) == ["run", "--text=hello"])
    try executor.check(sampleJob(environment: ["A": "b"]), [:])
    #expect(throws: SupervisorError.self) { try executor.check(sampleJob(environment: ["A": "\0"]), [:]) }
  }
}
