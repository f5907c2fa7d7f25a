import Supervisor

/// Returns an `echo` job for tests that call the types of a node directly.
func sampleJob(_ id: String = "j", runner: String = "r", options: JobOptions? = nil) -> Job {
  Job(
    id: JobID(trusted: id), callerID: "c", contextID: "x", payload: "hello", runner: RunnerName(trusted: runner),
    executor: .echo, options: options)
}
