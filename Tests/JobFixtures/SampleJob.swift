import JobModel

/// Returns an `echo` job for tests that call the types of a node directly.
package func sampleJob(
  _ id: String = "j", runner: String = "r", environment: [VariableName: String] = [:], options: JobOptions? = nil
) -> Job {
  Job(
    id: JobID(trusted: id), callerID: "c", contextID: "x", payload: "hello", runner: RunnerName(trusted: runner),
    executor: .echo, environment: environment, options: options)
}
